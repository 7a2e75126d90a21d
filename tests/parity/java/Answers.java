import com.fasterxml.jackson.databind.JsonNode;
import java.util.ArrayList;
import java.util.List;
import java.util.NavigableMap;
import java.util.stream.IntStream;

/**
 * The recorded answers of a step, as the lines that stand below it. One answer stands for all neighbouring versions
 * that differ only by the fields that they have. If more than one is needed, each begins with its range of versions.
 */
record Answers(Subject subject, Script.Block step) {
    void store(NavigableMap<Integer, JsonNode> byVersion) {
        if (byVersion.firstEntry().getValue().isArray()) {
            step.answer = byVersion.firstEntry().getValue().valueStream().map(JsonNode::asText).toList();
            return;
        }
        step.answer = new ArrayList<>();
        for (int last = byVersion.lastKey(); last >= byVersion.firstKey(); ) {
            JsonNode answer = byVersion.get(last);
            int first = last;
            for (; first > byVersion.firstKey(); first--) {
                JsonNode wider = union(answer, byVersion.get(first - 1));
                if (!IntStream.rangeClosed(first - 1, last).allMatch(it -> narrow(wider, it).equals(byVersion.get(it)))) {
                    break;
                }
                answer = wider;
            }
            String range = last - first + 1 == byVersion.size() ? "" : (first == last ? "" : first + "-") + last + ": ";
            step.answer.addAll(0, (range + Yaml.print(answer)).lines().toList());
            last = first - 1;
        }
    }

    JsonNode load(int version) {
        if (step.mark == '$' || step.answer.isEmpty()) {
            return Yaml.of(step.answer);
        }
        for (String answer : String.join("\n", step.answer).split("\n(?! )")) {
            var parts = Character.isDigit(answer.charAt(0)) ? List.of(answer.split(": ", 2)) : List.of("0+", answer);
            if (Schema.contains(parts.get(0), version)) {
                return narrow(Yaml.parse(parts.get(1)), version);
            }
        }
        return Player.NOTHING;
    }

    /** Returns the newer answer, preceded at each depth by the fields that only the older one has. */
    private static JsonNode union(JsonNode newer, JsonNode older) {
        if (newer.isArray()) {
            var elements = IntStream.range(0, newer.size()).mapToObj(i -> union(newer.get(i), older.path(i)));
            return Yaml.array().addAll(elements.toList());
        }
        if (!newer.isObject()) {
            return newer;
        }
        var union = Yaml.object();
        older.propertyStream().filter(it -> !newer.has(it.getKey())).forEach(it -> union.set(it.getKey(), it.getValue()));
        newer.forEachEntry((name, value) -> union.set(name, union(value, older.path(name))));
        return union;
    }

    private JsonNode narrow(JsonNode answer, int version) {
        return subject.varies(step) ? Schema.response(subject.api()).narrow(answer, version) : answer;
    }
}
