import static java.nio.charset.StandardCharsets.ISO_8859_1;

import com.fasterxml.jackson.databind.JsonNode;
import java.lang.reflect.Field;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Objects;
import org.apache.kafka.clients.consumer.ConsumerPartitionAssignor.Assignment;
import org.apache.kafka.clients.consumer.ConsumerPartitionAssignor.Subscription;
import org.apache.kafka.clients.consumer.internals.ConsumerProtocol;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.protocol.ApiMessage;
import org.apache.kafka.common.protocol.ByteBufferAccessor;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.protocol.Message;
import org.apache.kafka.common.protocol.types.RawTaggedField;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.utils.Utils;

/** Converts between trees and Kafka's message classes, for one version of an API. */
record Codec(ApiKeys api, short version) {
    /** Builds a request. Fields that the version lacks are left out. {@code defaults} applies at any depth. */
    ApiMessage request(JsonNode tree, JsonNode defaults) throws ReflectiveOperationException {
        return fill(api.messageType.newRequest(), Schema.request(api), tree, defaults);
    }

    /** Decodes a response. Fields that have their defaults are left out. */
    JsonNode response(ByteBuffer body) throws ReflectiveOperationException {
        ApiMessage response = api.messageType.newResponse();
        response.read(new ByteBufferAccessor(body), version);
        if (body.hasRemaining()) {
            throw new IllegalStateException(body.remaining() + " bytes follow the response");
        }
        return tree(response, Schema.response(api));
    }

    private <T> T fill(T struct, Schema schema, JsonNode tree, JsonNode defaults) throws ReflectiveOperationException {
        if (!tree.isObject() || !tree.propertyStream().allMatch(field -> schema.fields().containsKey(field.getKey()))) {
            throw new IllegalArgumentException(tree + " may only have the fields " + schema.fields().keySet());
        }
        for (var entry : schema.fields().entrySet()) {
            JsonNode given = (tree.has(entry.getKey()) ? tree : defaults).get(entry.getKey());
            if (given != null && entry.getValue().isIn(version)) {
                Field field = field(struct, entry.getKey());
                field.set(struct, value(field.getType(), entry.getValue(), given, defaults));
            }
        }
        return struct;
    }

    @SuppressWarnings("unchecked")
    private Object value(Class<?> type, Schema schema, JsonNode tree, JsonNode defaults)
            throws ReflectiveOperationException {
        if (tree.isNull()) {
            return null;
        }
        if (Collection.class.isAssignableFrom(type)) {
            var elements = (Collection<Object>) (type == List.class ? new ArrayList<>() : create(type));
            for (JsonNode element : tree) {
                elements.add(value(Object.class, schema, element, defaults));
            }
            return elements;
        }
        return switch (schema.type()) {
            case "bool" -> tree.asBoolean();
            case "int8" -> Byte.valueOf(tree.asText());
            case "int16" -> Short.valueOf(tree.asText());
            case "uint16", "int32" -> Integer.valueOf(tree.asText());
            case "int64" -> Long.valueOf(tree.asText());
            case "float64" -> Double.valueOf(tree.asText());
            case "string" -> tree.asText();
            case "uuid" -> Uuid.fromString(tree.asText());
            case "bytes" -> type == ByteBuffer.class ? bytes(tree) : Utils.toArray(bytes(tree));
            case "records" -> Batches.build(tree);
            default -> {
                String name = api.messageType.newRequest().getClass().getName() + "$" + schema.type();
                yield fill(create(Class.forName(name)), schema, tree, defaults);
            }
        };
    }

    /** Bytes are given as text, or as a consumer's subscription to a topic, or as its assignment of partition 0. */
    private static ByteBuffer bytes(JsonNode tree) {
        if (tree.has("subscription")) {
            var subscription = new Subscription(List.of(tree.get("subscription").asText()));
            return ConsumerProtocol.serializeSubscription(subscription, (short) 0);
        }
        if (tree.has("assignment")) {
            var assignment = new Assignment(List.of(new TopicPartition(tree.get("assignment").asText(), 0)));
            return ConsumerProtocol.serializeAssignment(assignment, (short) 0);
        }
        return ISO_8859_1.encode(tree.asText());
    }

    private JsonNode tree(Object value, Schema schema) throws ReflectiveOperationException {
        if (value instanceof Collection<?> elements) {
            var array = Yaml.array();
            for (Object element : elements) {
                array.add(tree(element, schema));
            }
            return array;
        } else if (value instanceof Message struct) {
            return fields(struct, schema);
        } else if (value instanceof MemoryRecords records) {
            return Batches.describe(records);
        } else if (value instanceof byte[] bytes) {
            return Yaml.of(new String(bytes, ISO_8859_1));
        }
        return Yaml.of(value instanceof Uuid ? value.toString() : value);
    }

    private JsonNode fields(Message struct, Schema schema) throws ReflectiveOperationException {
        var tree = Yaml.object();
        Object blank = create(struct.getClass());
        for (var entry : schema.fields().entrySet()) {
            String name = entry.getKey();
            Object value = field(struct, name).get(struct);
            boolean isCode = name.matches("errorCode|.*ErrorCode");
            // Partition 0 and offset 0 are worth reading, though the classes begin with them.
            boolean isFigure = value instanceof Number && !entry.getValue().hasDefault() && !isCode
                && !name.equals("throttleTimeMs");
            if (entry.getValue().isIn(version) && (isFigure || !Objects.deepEquals(value, field(blank, name).get(blank)))) {
                tree.set(name, isCode ? Yaml.of(Errors.forCode((Short) value).name()) : tree(value, entry.getValue()));
            }
        }
        if (!struct.unknownTaggedFields().isEmpty()) {
            tree.set("unknownTags", Yaml.of(struct.unknownTaggedFields().stream().map(RawTaggedField::tag).toList()));
        }
        return tree;
    }

    private static Object create(Class<?> type) throws ReflectiveOperationException {
        return type.getConstructor().newInstance();
    }

    private static Field field(Object struct, String name) throws NoSuchFieldException {
        Field field = struct.getClass().getDeclaredField(name);
        field.setAccessible(true);
        return field;
    }
}
