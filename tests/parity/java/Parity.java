import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.JsonNode;
import java.io.PrintStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.NavigableMap;
import java.util.Set;
import java.util.TreeMap;
import java.util.regex.Pattern;
import java.util.stream.IntStream;
import org.apache.kafka.common.protocol.ApiKeys;

/**
 * {@code Parity record|replay|gaps NODES DISKS FILE...}, in the folder of the conversations. Standard output gets the
 * findings, and stays empty if all is well.
 */
final class Parity {
    private static final Path APIS = Path.of("../../../docs/apis.md");
    private static final Pattern API_ROW = Pattern.compile("\\| (\\w+) \\| \\d+ \\| (\\d+( to \\d+)?)");
    private static final Path DIFFERENCES = Path.of("../../../docs/differences.md");
    /** Served versions that are newer than the Kafka that is asked. */
    private static final Set<String> NOT_IN_KAFKA = Set.of("ApiVersions 5");
    /** The real outputs: {@link Tools} replaces those of the system. */
    private static final PrintStream FINDINGS = new PrintStream(System.out, true, UTF_8);
    private static final PrintStream LOG = System.err;

    private final Nodes nodes;
    private final Script preparations = new Script(Path.of("preparations.txt"));
    private final List<Script> scripts = new ArrayList<>();

    private Parity(String[] arguments) throws Exception {
        for (String file : List.of(arguments).subList(3, arguments.length)) {
            scripts.add(new Script(Path.of(file)));
        }
        nodes = new Nodes(arguments[1], arguments[2], arguments[0].equals("record"));
    }

    public static void main(String[] arguments) {
        Locale.setDefault(Locale.ROOT);
        try {
            var parity = new Parity(arguments);
            switch (arguments[0]) {
                case "record" -> parity.record();
                case "replay" -> parity.replay();
                case "gaps" -> parity.gaps();
                default -> throw new IllegalArgumentException("no action " + arguments[0]);
            }
        } catch (Throwable error) {
            error.printStackTrace(LOG);
            System.exit(1);
        }
        // Tools leave threads behind.
        System.exit(0);
    }

    private void record() throws Exception {
        for (Script script : scripts) {
            for (Script.Block conversation : script.conversations()) {
                var subject = Subject.of(conversation);
                play(conversation, subject.versions()).forEach((step, answers) -> new Answers(subject, step).store(answers));
            }
            script.write();
        }
    }

    private void replay() throws Exception {
        var ranges = served();
        var judge = new Judge();
        long compared = 0;
        for (Script.Block conversation : conversations()) {
            var subject = Subject.of(conversation);
            String range = subject.api() == null ? "0" : ranges.get(subject.api());
            var served = subject.versions().stream().filter(version -> range != null && Schema.contains(range, version));
            for (var played : play(conversation, served.toList()).entrySet()) {
                compare(judge, new Answers(subject, played.getKey()), played.getValue());
                compared += played.getKey().mark == '+' ? 0 : played.getValue().size();
            }
        }
        judge.wrongDeclarations(Files.readString(DIFFERENCES)).forEach(FINDINGS::println);
        LOG.println("compared " + compared + " answers with Kafka's");
    }

    /** Prints the differences of a step, each once with all its versions. */
    private static void compare(Judge judge, Answers kafkas, Map<Integer, JsonNode> ottlas) {
        Map<String, List<Integer>> findings = new LinkedHashMap<>();
        ottlas.forEach((version, answer) -> {
            for (String finding : judge.compare(kafkas.step(), kafkas.load(version), answer)) {
                findings.computeIfAbsent(finding, unused -> new ArrayList<>()).add(version);
            }
        });
        if (!findings.isEmpty()) {
            FINDINGS.println(kafkas.step().place + ": " + kafkas.step().text.split(" ")[0]);
        }
        findings.forEach((finding, versions) ->
            FINDINGS.println("  " + finding + (versions.size() < ottlas.size() ? "  in " + versions : "")));
    }

    private void gaps() throws Exception {
        served().forEach((api, range) -> IntStream.range(0, Byte.MAX_VALUE)
            .filter(version -> Schema.contains(range, version) && !NOT_IN_KAFKA.contains(api.name + " " + version))
            .filter(version -> conversations().stream().noneMatch(conversation -> {
                var subject = Subject.of(conversation);
                return subject.api() == api && subject.versions().contains(version)
                    && conversation.children.stream().anyMatch(step -> subject.varies(step) && !step.answer.isEmpty());
            }))
            .forEach(version -> FINDINGS.println(api.name + " " + version + " has no conversation")));
    }

    /**
     * The range of each API that Ottla serves. The page that is generated from its handlers corrects ApiVersions, which
     * has telemetry only while there is a subscription, and Produce from version 0.
     */
    private Map<ApiKeys, String> served() throws Exception {
        var ranges = nodes.advertised();
        var rows = API_ROW.matcher(Files.readString(APIS)).results();
        rows.forEach(row -> ranges.put(Schema.api(row.group(1)), row.group(2).replace(" to ", "-")));
        return ranges;
    }

    private List<Script.Block> conversations() {
        return scripts.stream().flatMap(script -> script.conversations().stream()).toList();
    }

    /** Returns the answers of each step by version. A step that cannot be played is a finding, and then there are none. */
    private Map<Script.Block, NavigableMap<Integer, JsonNode>> play(Script.Block conversation, List<Integer> versions) {
        Map<Script.Block, NavigableMap<Integer, JsonNode>> answers = new LinkedHashMap<>();
        for (int version : versions) {
            String place = conversation.place;
            try (var player = new Player(nodes, preparations, conversation, version)) {
                for (Script.Block step : conversation.children) {
                    place = step.place;
                    answers.computeIfAbsent(step, unused -> new TreeMap<>()).put(version, player.play(step));
                }
            } catch (Exception error) {
                FINDINGS.println(place + ": cannot be played in version " + version + ": " + error);
                return Map.of();
            }
        }
        return answers;
    }
}
