import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.stream.Stream;
import org.apache.kafka.common.protocol.ApiKeys;

/** A message or one of its fields, as the definitions in Kafka's jar describe it. */
record Schema(String type, String versions, boolean hasDefault, Map<String, Schema> fields) {
    private static final ObjectMapper JSON = new ObjectMapper().enable(JsonParser.Feature.ALLOW_COMMENTS);
    private static final Map<String, Schema> MESSAGES = new HashMap<>();

    static ApiKeys api(String name) {
        var found = Stream.of(ApiKeys.values()).filter(api -> api.name.equals(name)).findAny();
        return found.orElseThrow(() -> new IllegalArgumentException("Kafka has no API " + name));
    }

    static Schema request(ApiKeys api) {
        return MESSAGES.computeIfAbsent(api.name + "Request", Schema::load);
    }

    static Schema response(ApiKeys api) {
        return MESSAGES.computeIfAbsent(api.name + "Response", Schema::load);
    }

    /** Returns true if a range such as "3", "3-7" or "3+" has the version. */
    static boolean contains(String range, int version) {
        String[] ends = range.replace("+", "-" + Short.MAX_VALUE).split("-");
        return Integer.parseInt(ends[0]) <= version && version <= Integer.parseInt(ends[ends.length - 1]);
    }

    boolean isIn(int version) {
        return contains(versions, version);
    }

    /** Returns the value without the fields that this version lacks. */
    JsonNode narrow(JsonNode value, int version) {
        if (value.isArray()) {
            return Yaml.array().addAll(value.valueStream().map(element -> narrow(element, version)).toList());
        }
        if (!value.isObject()) {
            return value;
        }
        var narrowed = Yaml.object();
        value.forEachEntry((name, inner) -> {
            Schema field = fields.get(name);
            if (field == null || field.isIn(version)) {
                narrowed.set(name, field == null ? inner : field.narrow(inner, version));
            }
        });
        return narrowed;
    }

    private static Schema load(String message) {
        try (var text = ApiKeys.class.getResourceAsStream("/common/message/" + message + ".json")) {
            JsonNode definition = JSON.readTree(text);
            return parse(definition, definition.path("commonStructs"));
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    private static Schema parse(JsonNode definition, JsonNode common) {
        String type = definition.get("type").asText().replace("[]", "");
        var shared = common.valueStream().filter(struct -> struct.get("name").asText().equals(type)).findAny();
        Map<String, Schema> fields = new LinkedHashMap<>();
        for (JsonNode field : shared.orElse(definition).path("fields")) {
            String name = field.get("name").asText();
            fields.put(Character.toLowerCase(name.charAt(0)) + name.substring(1), parse(field, common));
        }
        return new Schema(type, definition.path("versions").asText("0+"), definition.has("default"), fields);
    }
}
