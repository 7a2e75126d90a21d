import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.UUID;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;
import org.apache.avro.generic.GenericData;
import org.apache.avro.generic.GenericDatumWriter;
import org.apache.avro.io.Encoder;
import org.apache.avro.io.EncoderFactory;

/**
 * Reads a file whose lines have a seed, a reader and a writer. Prints a line for each: the verdict, the writer as Java prints it, and a
 * random value of the writer in hexadecimal and in Avro's JSON. The last two are empty if the value gets too deep. Tabs separate columns.
 */
public class AvroOracle {
    private static final int DEPTH_MAX = 8;

    private static class TooDeep extends Exception {}

    public static void main(String[] arguments) throws Exception {
        PrintStream out = new PrintStream(System.out, false, StandardCharsets.UTF_8);
        for (String line : Files.readAllLines(Path.of(arguments[0]))) {
            String[] columns = line.split("\t");
            Schema reader = parse(columns[1]);
            Schema writer = parse(columns[2]);
            Object verdict = SchemaCompatibility.checkReaderWriterCompatibility(reader, writer).getType();
            out.println(verdict + "\t" + writer + "\t" + sample(writer, new Random(columns[0].hashCode() * 0x9e3779b97f4a7c15L)));
        }
        out.flush();
    }

    private static Schema parse(String text) {
        return new Schema.Parser().setValidateDefaults(false).parse(text);
    }

    private static String sample(Schema schema, Random random) throws Exception {
        ByteArrayOutputStream binary = new ByteArrayOutputStream();
        ByteArrayOutputStream json = new ByteArrayOutputStream();
        try {
            Object value = value(schema, random, 0);
            EncoderFactory factory = EncoderFactory.get();
            for (Encoder encoder : List.of(factory.binaryEncoder(binary, null), factory.jsonEncoder(schema, json))) {
                new GenericDatumWriter<Object>(schema).write(value, encoder);
                encoder.flush();
            }
        } catch (TooDeep | StackOverflowError e) {
            // The JSON encoder overflows the stack on a record that contains itself, even in a branch that is not taken.
            return "\t";
        }
        return HexFormat.of().formatHex(binary.toByteArray()) + "\t" + json.toString(StandardCharsets.UTF_8);
    }

    private static Object value(Schema schema, Random random, int depth) throws TooDeep {
        if (depth > DEPTH_MAX) {
            throw new TooDeep();
        }
        return switch (schema.getType()) {
            case NULL -> null;
            case BOOLEAN -> (Object) random.nextBoolean();
            case INT -> (Object) (int) plausible(schema, random.nextInt() >> random.nextInt(32));
            case LONG -> (Object) plausible(schema, random.nextLong() >> random.nextInt(64));
            case FLOAT -> (Object) (float) (random.nextGaussian() * 1e6);
            case DOUBLE -> (Object) (random.nextGaussian() * Math.pow(10, random.nextInt(-30, 30)));
            case STRING -> "uuid".equals(schema.getProp("logicalType"))
                ? new UUID(random.nextLong(), random.nextLong()).toString()
                : "a\"\u00e9\n\u20ac".substring(random.nextInt(6));
            case BYTES -> ByteBuffer.wrap(bytes(schema, random, random.nextInt(5)));
            case FIXED -> new GenericData.Fixed(schema, bytes(schema, random, schema.getFixedSize()));
            case ENUM -> new GenericData.EnumSymbol(schema, oneOf(schema.getEnumSymbols(), random));
            case UNION -> value(oneOf(schema.getTypes(), random), random, depth);
            case ARRAY -> {
                List<Object> items = new ArrayList<>();
                for (int left = random.nextInt(3); left > 0; left--) {
                    items.add(value(schema.getElementType(), random, depth + 1));
                }
                yield items;
            }
            case MAP -> {
                Map<String, Object> entries = new LinkedHashMap<>();
                for (int left = random.nextInt(3); left > 0; left--) {
                    entries.put("key" + left, value(schema.getValueType(), random, depth + 1));
                }
                yield entries;
            }
            case RECORD -> {
                GenericData.Record record = new GenericData.Record(schema);
                for (Schema.Field field : schema.getFields()) {
                    record.put(field.pos(), value(field.schema(), random, depth + 1));
                }
                yield record;
            }
        };
    }

    /** Ottla rejects the number of a date or a time that is out of range. */
    private static long plausible(Schema schema, long number) {
        return schema.getProp("logicalType") == null ? number : Math.floorMod(number, 2_000_000);
    }

    private static <T> T oneOf(List<T> choices, Random random) {
        return choices.get(random.nextInt(choices.size()));
    }

    /** Those of a logical type end in a control character: Ottla does not take them for bytes if they could be a typed amount. */
    private static byte[] bytes(Schema schema, Random random, int length) {
        boolean isLogical = schema.getProp("logicalType") != null;
        byte[] bytes = new byte[isLogical ? Math.max(length, 1) : length];
        random.nextBytes(bytes);
        if (isLogical) {
            bytes[bytes.length - 1] &= 7;
        }
        return bytes;
    }
}
