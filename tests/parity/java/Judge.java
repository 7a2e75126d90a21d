import com.fasterxml.jackson.databind.JsonNode;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.protocol.Errors;

/** Compares Ottla's answers with Kafka's, and holds the declared differences against the page that explains them. */
final class Judge {
    /** The codes at which clients do more than report a failure, besides those at which they try again. */
    private static final Set<Errors> ACTED_ON = Set.of(
        Errors.DUPLICATE_SEQUENCE_NUMBER, Errors.FENCED_INSTANCE_ID, Errors.GROUP_ID_NOT_FOUND, Errors.ILLEGAL_GENERATION,
        Errors.INVALID_PRODUCER_EPOCH, Errors.MEMBER_ID_REQUIRED, Errors.MESSAGE_TOO_LARGE, Errors.OFFSET_OUT_OF_RANGE,
        Errors.OUT_OF_ORDER_SEQUENCE_NUMBER, Errors.PRODUCER_FENCED, Errors.REBALANCE_IN_PROGRESS,
        Errors.REBOOTSTRAP_REQUIRED, Errors.TELEMETRY_TOO_LARGE, Errors.TOPIC_ALREADY_EXISTS, Errors.UNKNOWN_MEMBER_ID,
        Errors.UNKNOWN_PRODUCER_ID, Errors.UNKNOWN_SUBSCRIPTION_ID, Errors.UNSUPPORTED_COMPRESSION_TYPE,
        Errors.UNSUPPORTED_VERSION);
    private static final Pattern CODE = Pattern.compile("[eE]rrorCode: ([A-Z_]+)$");

    /** An option {@code differs "ROW" PATTERN}. */
    private record Declaration(String place, String row, String pattern) {
        static Declaration of(Script.Option option) {
            String[] parts = option.value().split("\"", 3);
            return new Declaration(option.place(), parts[1], parts[2].strip());
        }

        boolean covers(String line) {
            return Pattern.compile(pattern).matcher(line).find();
        }
    }

    private final Set<Declaration> declared = new LinkedHashSet<>();
    private final Set<Declaration> needed = new HashSet<>();

    /** Returns a line for each value that only one of the answers has, unless the step declares that. */
    List<String> compare(Script.Block step, JsonNode kafka, JsonNode ottla) {
        var declarations = step.options("differs").map(Declaration::of).toList();
        declared.addAll(declarations);
        List<String> kafkas = lines(step, kafka);
        List<String> ottlas = lines(step, ottla);
        List<String> onlyKafkas = without(kafkas, ottlas);
        List<String> onlyOttlas = without(ottlas, kafkas);
        List<String> findings = new ArrayList<>();
        var differences = Stream.concat(onlyKafkas.stream().map("Kafka: "::concat), onlyOttlas.stream().map("Ottla: "::concat));
        differences.forEach(line -> {
            var declaration = declarations.stream().filter(it -> it.covers(line)).findFirst();
            declaration.ifPresent(needed::add);
            if (declaration.isEmpty()) {
                findings.add(line);
            } else if (isActedOn(line)) {
                findings.add(line + " (clients act on this code, so it must not differ)");
            }
        });
        // The values of a response have their places in their paths. The lines of a tool do not.
        if (kafka.isArray() && !without(kafkas, onlyKafkas).equals(without(ottlas, onlyOttlas))) {
            findings.add("Ottla has another order: " + ottlas);
        }
        return findings;
    }

    /** Returns a line for each declaration that no comparison has needed, or whose row {@code page} lacks. */
    List<String> wrongDeclarations(String page) {
        List<String> findings = new ArrayList<>();
        for (Declaration declaration : declared) {
            if (!needed.contains(declaration)) {
                findings.add(declaration.place + ": nothing differs like this");
            } else if (!page.contains("\n| " + declaration.row + " |")) {
                findings.add(declaration.place + ": docs/differences.md has no row \"" + declaration.row + "\"");
            }
        }
        return findings;
    }

    private static boolean isActedOn(String line) {
        var codes = CODE.matcher(line).results().map(code -> Errors.valueOf(code.group(1)));
        return codes.anyMatch(code -> ACTED_ON.contains(code) || code.exception() instanceof RetriableException);
    }

    private static List<String> without(List<String> lines, List<String> others) {
        List<String> rest = new ArrayList<>(lines);
        others.forEach(rest::remove);
        return rest;
    }

    /** The lines of a tool, or "path: value" for each value of a response. */
    private static List<String> lines(Script.Block step, JsonNode answer) {
        if (answer.isArray()) {
            return answer.valueStream().map(JsonNode::asText).toList();
        }
        var values = answer.propertyStream().flatMap(field -> flatten(step, field.getKey(), field.getValue()));
        return Stream.concat(Stream.of(answer.isObject() ? "a response" : answer.asText()), values).toList();
    }

    private static Stream<String> flatten(Script.Block step, String path, JsonNode node) {
        if (node.isEmpty()) {
            return Stream.of(path + ": " + Yaml.print(node));
        }
        if (node.isObject()) {
            return node.propertyStream().flatMap(field -> flatten(step, path + "." + field.getKey(), field.getValue()));
        }
        // Where the order means nothing, entries go by their names, so that an additional one does not shift the others.
        boolean isUnordered = step.words("unordered").contains(path.substring(path.lastIndexOf('.') + 1));
        return Stream.iterate(0, i -> i + 1).limit(node.size()).flatMap(i -> {
            String label = isUnordered ? node.get(i).path("name").asText(i.toString()) : i.toString();
            return flatten(step, path + "[" + label + "]", node.get(i));
        });
    }
}
