import com.fasterxml.jackson.databind.JsonNode;
import java.io.ByteArrayOutputStream;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.List;
import org.apache.kafka.common.compress.Compression;
import org.apache.kafka.common.record.TimestampType;
import org.apache.kafka.common.record.internal.EndTransactionMarker;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.utils.Crc32C;
import org.apache.kafka.common.utils.Utils;

/** Converts between trees and record batches. README.md lists the fields of a batch. */
final class Batches {
    private static final long DEFAULT_TIMESTAMP = 1000;
    /** Positions in a batch's header. The checksum covers everything from the attributes on. */
    private static final int CRC = 17;
    private static final int ATTRIBUTES = 21;
    private static final int RECORD_COUNT = 57;

    /** Builds one batch, or an array of them. */
    static MemoryRecords build(JsonNode tree) {
        var bytes = new ByteArrayOutputStream();
        for (JsonNode batch : tree.isArray() ? tree : List.of(tree)) {
            bytes.writeBytes(damage(sound(batch), batch));
        }
        return MemoryRecords.readableRecords(ByteBuffer.wrap(bytes.toByteArray()));
    }

    private static byte[] sound(JsonNode batch) {
        var codec = Compression.of(batch.path("codec").asText("none")).build();
        byte magic = (byte) batch.path("magic").asInt(2);
        long baseOffset = batch.path("baseOffset").asLong();
        var builder = MemoryRecords.builder(ByteBuffer.allocate(256), magic, codec, TimestampType.CREATE_TIME, baseOffset);
        if (batch.has("producerId")) {
            short epoch = (short) batch.path("epoch").asInt();
            boolean isTransactional = batch.path("transactional").asBoolean();
            builder.setProducerState(batch.get("producerId").asLong(), epoch, batch.path("sequence").asInt(), isTransactional);
        }
        // A broker forgets the producers of old records.
        long timestamp = batch.has("producerId") ? System.currentTimeMillis() : DEFAULT_TIMESTAMP;
        for (int i = 0; i < batch.get("values").size(); i++) {
            byte[] key = bytes(batch.path("keys").path(i));
            builder.append(batch.path("timestamps").path(i).asLong(timestamp), key, bytes(batch.get("values").get(i)));
        }
        return Utils.toArray(builder.build().buffer());
    }

    private static byte[] damage(byte[] bytes, JsonNode batch) {
        var buffer = ByteBuffer.wrap(bytes);
        if (batch.has("attributes") || batch.has("count") || batch.has("crc")) {
            buffer.putShort(ATTRIBUTES, (short) batch.path("attributes").asInt(buffer.getShort(ATTRIBUTES)));
            buffer.putInt(RECORD_COUNT, batch.path("count").asInt(buffer.getInt(RECORD_COUNT)));
            buffer.putInt(CRC, batch.path("crc").asInt((int) Crc32C.compute(bytes, ATTRIBUTES, bytes.length - ATTRIBUTES)));
        }
        return Arrays.copyOf(bytes, batch.path("length").asInt(bytes.length));
    }

    private static byte[] bytes(JsonNode text) {
        return text.isTextual() ? Utils.utf8(text.asText()) : null;
    }

    /** Describes the whole batches. A batch that is cut off at the end is passed over, as by a consumer. */
    static JsonNode describe(MemoryRecords records) {
        var batches = Yaml.array();
        for (var batch : records.batches()) {
            batch.ensureValid();
            var tree = batches.addObject().put("leaderEpoch", batch.partitionLeaderEpoch());
            if (batch.isCompressed()) {
                tree.put("codec", batch.compressionType().name);
            }
            if (batch.timestampType() != TimestampType.CREATE_TIME) {
                tree.put("timestampType", batch.timestampType().name);
            }
            if (batch.hasProducerId()) {
                tree.put("producerId", batch.producerId()).put("epoch", batch.producerEpoch());
                tree.put("sequence", batch.baseSequence());
            }
            if (batch.isTransactional()) {
                tree.put("transactional", true);
            }
            for (var record : batch) {
                tree.withArrayProperty("offsets").add(record.offset());
                tree.withArrayProperty("timestamps").add(record.timestamp());
                if (batch.isControlBatch()) {
                    var marker = EndTransactionMarker.deserialize(record);
                    tree.put("marker", marker.controlType().name()).put("coordinatorEpoch", marker.coordinatorEpoch());
                    continue;
                }
                tree.withArrayProperty("keys").add(record.hasKey() ? Utils.utf8(record.key()) : null);
                tree.withArrayProperty("values").add(record.hasValue() ? Utils.utf8(record.value()) : null);
            }
            if (tree.path("keys").valueStream().allMatch(JsonNode::isNull)) {
                tree.remove("keys");
            }
        }
        return batches;
    }
}
