import com.fasterxml.jackson.databind.JsonNode;
import java.util.HashMap;
import java.util.Map;
import java.util.TreeMap;
import org.apache.kafka.common.protocol.ApiKeys;

/** The nodes that the conversations are held with, Kafka's or Ottla's. Their ids begin at 1. */
final class Nodes {
    private record Node(long pid, Connection connection) {}

    /** The values of the variables that all conversations have. */
    final Map<String, String> variables = new HashMap<>();
    private final Map<Integer, Node> running = new TreeMap<>();
    private final boolean isKafka;

    /** {@code nodes} is "PORT:PID,PORT:PID", and {@code disks} a folder for log directories and other files. */
    Nodes(String nodes, String disks, boolean isKafka) throws Exception {
        this.isKafka = isKafka;
        for (String node : nodes.split(",")) {
            int id = running.size() + 1;
            variables.put("$port" + id, node.split(":")[0]);
            running.put(id, new Node(Long.parseLong(node.split(":")[1]), connect(id, "127.0.0.1")));
        }
        variables.put("$disks", disks);
        variables.put("$cluster", ask(1, ApiKeys.DESCRIBE_CLUSTER, 0, "{}").get("clusterId").asText());
        awaitBrokers();
        for (JsonNode node : quorum().path("nodes")) {
            variables.put("$controllerPort" + node.get("nodeId"), node.findPath("port").asText());
        }
        for (JsonNode voter : quorum().findPath("currentVoters")) {
            variables.put("$directory" + voter.get("replicaId"), voter.path("replicaDirectoryId").asText());
        }
    }

    Connection connect(int id, String from) {
        return new Connection(Integer.parseInt(variables.get("$port" + id)), from);
    }

    /** The versions of each API that the nodes advertise, as a range. */
    Map<ApiKeys, String> advertised() throws Exception {
        Map<ApiKeys, String> ranges = new TreeMap<>();
        for (JsonNode api : ask(1, ApiKeys.API_VERSIONS, 0, "{}").get("apiKeys")) {
            ranges.put(ApiKeys.forId(api.get("apiKey").asInt()), api.get("minVersion") + "-" + api.get("maxVersion"));
        }
        return ranges;
    }

    /** Stops a node with SIGTERM, and waits until the others know. */
    void stop(int id) throws Exception {
        ProcessHandle.of(running.remove(id).pid).orElseThrow().destroy();
        awaitBrokers();
    }

    /** Waits until every broker has acted on all changes that were answered so far. */
    void settle() throws Exception {
        // Kafka answers before any broker knows. In Ottla, the broker that has answered does.
        long newest = isKafka ? quorum().findPath("highWatermark").asLong() - 1 : 0;
        for (int id : running.keySet()) {
            newest = Math.max(newest, metadataOffset(id));
        }
        for (int id : running.keySet()) {
            long shown = awaitMetadata(id, newest);
            if (isKafka) {
                // Kafka shows an image before it acts on it, and is done with it when it shows the next one.
                awaitMetadata(id, shown + 1);
            }
        }
    }

    private long awaitMetadata(int id, long least) throws Exception {
        return Wait.until(() -> metadataOffset(id), offset -> offset >= least);
    }

    private void awaitBrokers() throws Exception {
        Wait.until(() -> ask(1, ApiKeys.DESCRIBE_CLUSTER, 0, "{}"), all -> all.path("brokers").size() == running.size());
        settle();
    }

    private JsonNode quorum() throws Exception {
        String request = "{topics: [{topicName: __cluster_metadata, partitions: [{}]}]}";
        return Wait.until(
            () -> ask(1, ApiKeys.DESCRIBE_QUORUM, 2, request),
            quorum -> quorum.findPath("highWatermark").asLong() > 0 && running.containsKey(quorum.findPath("leaderId").asInt()));
    }

    private long metadataOffset(int id) throws Exception {
        String request = "{clientSoftwareName: parity, clientSoftwareVersion: 1}";
        return ask(id, ApiKeys.API_VERSIONS, 4, request).path("finalizedFeaturesEpoch").asLong();
    }

    private JsonNode ask(int id, ApiKeys api, int version, String request) throws Exception {
        var codec = new Codec(api, (short) version);
        Connection connection = running.get(id).connection;
        connection.send(codec, codec.version(), codec.request(Yaml.parse(request), Yaml.object()));
        return connection.receive();
    }
}
