import com.fasterxml.jackson.core.JsonProcessingException;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import com.fasterxml.jackson.dataformat.yaml.YAMLMapper;
import java.util.stream.Collectors;

/** Messages as text, in YAML's flow style. */
final class Yaml {
    private static final YAMLMapper MAPPER = new YAMLMapper();
    /** An array that is longer than this gets a line for each of its structures. */
    private static final int ARRAY_WIDTH_MAX = 110;

    static JsonNode parse(String text) {
        try {
            return MAPPER.readTree(text);
        } catch (JsonProcessingException error) {
            throw new IllegalArgumentException(error.getOriginalMessage(), error);
        }
    }

    static JsonNode of(Object value) {
        return MAPPER.valueToTree(value);
    }

    static ObjectNode object() {
        return MAPPER.createObjectNode();
    }

    static ArrayNode array() {
        return MAPPER.createArrayNode();
    }

    static String print(JsonNode node) {
        if (node.isObject()) {
            var fields = node.propertyStream().map(field -> field.getKey() + ": " + print(field.getValue()));
            return fields.collect(Collectors.joining(", ", "{", "}"));
        }
        if (node.isArray()) {
            var elements = node.valueStream().map(Yaml::print).toList();
            String line = String.join(", ", elements);
            boolean fits = line.length() <= ARRAY_WIDTH_MAX || (node.size() == 1 && node.get(0).size() <= 2);
            return "[" + (fits ? line : ("\n" + String.join(",\n", elements)).replace("\n", "\n  ")) + "]";
        }
        boolean isPlain = node.asText().matches("(?i)(?!(true|false|null)$)[a-z$_][\\w$./-]*");
        return isPlain ? node.asText() : node.toString();
    }
}
