import com.fasterxml.jackson.databind.JsonNode;
import java.time.Duration;
import java.util.Comparator;
import java.util.HashMap;
import java.util.Map;
import java.util.function.Function;
import java.util.regex.MatchResult;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * The values that differ from run to run: names, ids, addresses, the time. Requests name them by variables, and in
 * responses they are replaced by the same variables.
 */
final class Variables {
    /** An id that nothing has. */
    private static final String NO_SUCH_ID = "NoSuchIdNoSuchIdNoSucA";
    private static final Pattern VARIABLE = Pattern.compile("\\$[a-z]\\w*");
    private static final Pattern REPETITION = Pattern.compile("x\\*(\\d+)");
    private static final Pattern REPEATED = Pattern.compile("x{50,}");
    private static final Pattern MEMBER_ID = Pattern.compile("\\w+-\\p{XDigit}{8}(-\\p{XDigit}{4}){3}-\\p{XDigit}{12}");
    private static final Pattern TIME = Pattern.compile("\\b\\d{13}\\b");
    private static final Pattern NAME = Pattern.compile("([a-z]\\w*)(-\\p{XDigit}{8}v\\d\\d)");
    /** Fields with ids that a broker allots, and the stems of their variables. */
    private static final Map<String, String> ALLOTTED = Map.of(
        "topicId", "$id", "producerId", "$producer", "sessionId", "$session",
        "clientInstanceId", "$instance", "subscriptionId", "$subscription");

    private final Map<String, String> values;
    /** The end of the names of this conversation in this version. */
    private final String suffix;

    Variables(Map<String, String> common, String conversation, int version) {
        values = new HashMap<>(common);
        values.put("$noSuchId", NO_SUCH_ID);
        suffix = "-%08xv%02d".formatted(conversation.hashCode(), version);
    }

    /** Replaces the variables in a request. One that has no value is a name that no other conversation uses. */
    String expand(String text) {
        text = replace(text, REPETITION, match -> "x".repeat(Integer.parseInt(match.group(1))));
        return replace(text, VARIABLE, match -> values.getOrDefault(match.group(), match.group().substring(1) + suffix));
    }

    /** Returns the response with variables, and as the options of {@code step} want it. */
    JsonNode normalise(JsonNode response, Script.Block step) {
        return normalise("lines", response, step);
    }

    private JsonNode normalise(String field, JsonNode node, Script.Block step) {
        if (step.words("ignore").contains(field) && !node.isNull()) {
            return Yaml.of("_");
        } else if (node.isObject()) {
            var object = Yaml.object();
            node.forEachEntry((name, value) -> {
                boolean isAllForeign = value.isArray() && !value.isEmpty() && value.valueStream().allMatch(this::isForeign);
                if (!isAllForeign) {
                    object.set(name, normalise(name, value, step));
                }
            });
            return object;
        } else if (node.isArray()) {
            var elements = node.valueStream().filter(it -> !isForeign(it)).map(it -> normalise(field, it, step));
            boolean isUnordered = step.words("unordered").contains(field);
            return Yaml.array().addAll((isUnordered ? elements.sorted(Comparator.comparing(Yaml::print)) : elements).toList());
        }
        String text = scalar(field, node, step);
        return text.equals(node.asText()) ? node : Yaml.of(text);
    }

    /** Returns true for an entry of a list that belongs to another conversation, such as one of its topics. */
    private boolean isForeign(JsonNode entry) {
        var names = entry.valueStream().flatMap(value -> NAME.matcher(value.asText()).results());
        return names.anyMatch(name -> !name.group(2).equals(suffix));
    }

    private String scalar(String field, JsonNode node, Script.Block step) {
        String text = node.asText();
        boolean isNone = text.equals("-1") || text.equals(NO_SUCH_ID) || (text.equals("0") && !field.equals("producerId"));
        if (ALLOTTED.containsKey(field) && !isNone) {
            return variable(ALLOTTED.get(field), text);
        }
        text = replace(text, MEMBER_ID, match -> variable("$member", match.group()));
        for (var variable : values.entrySet()) {
            String name = variable.getKey();
            String value = variable.getValue();
            if (name.matches("\\$(port|controllerPort)\\d")) {
                text = field.equals("port") && text.equals(value) ? name : text.replace(".1:" + value, ".1:" + name);
            } else if (!value.matches("-?\\d*")) {
                text = text.replace(value, name);
            }
        }
        text = replace(text, REPEATED, match -> "x*" + match.group().length());
        text = replace(text, NAME, match -> match.group(2).equals(suffix) ? "$" + match.group(1) : match.group());
        text = replace(text, TIME, match -> isRecent(Long.parseLong(match.group())) ? "$now" : match.group());
        return step.options("mask").map(Script.Option::value).reduce(text, (masked, mask) -> masked.replaceAll(mask, "_"));
    }

    /** The variable of an allotted id. They are numbered in the order in which the ids appear. */
    private String variable(String stem, String value) {
        int number = 1;
        while (!values.computeIfAbsent(stem + number, unused -> value).equals(value)) {
            number++;
        }
        return stem + number;
    }

    private static boolean isRecent(long time) {
        return Math.abs(time - System.currentTimeMillis()) < Duration.ofMinutes(20).toMillis();
    }

    private static String replace(String text, Pattern pattern, Function<MatchResult, String> replacement) {
        return pattern.matcher(text).replaceAll(match -> Matcher.quoteReplacement(replacement.apply(match)));
    }
}
