import com.fasterxml.jackson.databind.JsonNode;
import java.io.IOException;
import java.nio.file.Path;
import java.util.ArrayDeque;
import java.util.HashMap;
import java.util.Map;
import java.util.Queue;
import java.util.regex.Pattern;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.protocol.Errors;

/** Plays the steps of one conversation in one version. It knows nothing of recorded answers. */
final class Player implements AutoCloseable {
    /** The answer of a step that has none. */
    static final JsonNode NOTHING = Yaml.array();
    private static final Pattern REQUEST = Pattern.compile("(\\w+)(?: (\\d+))? (\\{.*)");

    private final Nodes nodes;
    private final Script preparations;
    private final short version;
    private final Variables variables;
    private final Map<String, Connection> connections = new HashMap<>();
    /** The connections of the requests whose responses are read later. */
    private final Queue<Connection> waiting = new ArrayDeque<>();

    Player(Nodes nodes, Script preparations, Script.Block conversation, int version) {
        this.nodes = nodes;
        this.preparations = preparations;
        this.version = (short) version;
        variables = new Variables(nodes.variables, conversation.text, version);
    }

    /** Plays a step, and returns its normalised answer. */
    JsonNode play(Script.Block step) throws Exception {
        int node = Integer.parseInt(step.option("node").orElse("1"));
        if (step.mark != '+') {
            return ask(step, step.text, node);
        }
        String[] words = step.text.split(" ", 2);
        if (words[0].equals("stop")) {
            nodes.stop(Integer.parseInt(words[1]));
        } else {
            prepare(words[0], Yaml.parse(words.length > 1 ? "[" + words[1] + "]" : "[]"), node);
        }
        return NOTHING;
    }

    /** Plays the steps of a preparation, all of which must succeed. */
    private void prepare(String name, JsonNode arguments, int node) throws Exception {
        var named = preparations.conversations().stream().filter(block -> block.text.split("[ :]")[0].equals(name));
        var preparation = named.findAny().orElseThrow(() -> new IllegalArgumentException("no preparation " + name));
        for (Script.Block step : preparation.children) {
            String text = step.text;
            for (int i = 0; i < arguments.size(); i++) {
                text = text.replace("%" + (i + 1), arguments.get(i).toString());
            }
            JsonNode answer = ask(step, text, node);
            if (answer == Connection.CLOSED || answer.findValue("errorCode") != null) {
                throw new IllegalStateException(step.place + " got " + answer);
            }
        }
    }

    private JsonNode ask(Script.Block step, String text, int node) throws Exception {
        String expanded = variables.expand(text);
        var awaited = Pattern.compile(step.option("until").orElse(""), Pattern.DOTALL);
        return Wait.until(
            () -> variables.normalise(step.mark == '$' ? runTool(expanded) : request(step, expanded, node), step),
            answer -> awaited.matcher(Yaml.print(answer)).find() && !(step.has("retry") && isRetriable(answer)));
    }

    private static boolean isRetriable(JsonNode answer) {
        var codes = answer.findValuesAsText("errorCode").stream();
        return codes.anyMatch(code -> Errors.valueOf(code).exception() instanceof RetriableException);
    }

    private JsonNode runTool(String command) throws Exception {
        var lines = Tools.run(command, variables.expand("127.0.0.1:$port1"), Path.of(variables.expand("$disks")));
        nodes.settle();
        return Yaml.of(lines);
    }

    private JsonNode request(Script.Block step, String text, int node) throws Exception {
        if (text.equals("await")) {
            try (Connection connection = waiting.remove()) {
                return connection.receive();
            }
        }
        var parts = REQUEST.matcher(text);
        if (!parts.matches()) {
            throw new IllegalArgumentException("a request is API [VERSION] {FIELDS}");
        }
        var codec = new Codec(Schema.api(parts.group(1)), parts.group(2) == null ? version : Short.parseShort(parts.group(2)));
        var defaults = Yaml.object();
        step.options("defaults").forEach(it -> Yaml.parse(variables.expand(it.value())).forEachEntry(defaults::putIfAbsent));
        String from = step.option("from").orElse("127.0.0.1");
        Connection connection = step.has("later")
            ? nodes.connect(node, from)
            : connections.computeIfAbsent(node + " " + from, unused -> nodes.connect(node, from));
        short claimedVersion = step.option("claim").map(Short::valueOf).orElse(codec.version());
        connection.send(codec, claimedVersion, codec.request(Yaml.parse(parts.group(3)), defaults));
        if (step.has("later")) {
            waiting.add(connection);
        }
        JsonNode response = step.has("later") || step.has("unanswered") ? NOTHING : connection.receive();
        if (codec.api().forwardable) {
            nodes.settle();
        }
        return response;
    }

    @Override
    public void close() throws IOException {
        waiting.addAll(connections.values());
        for (Connection connection : waiting) {
            connection.close();
        }
    }
}
