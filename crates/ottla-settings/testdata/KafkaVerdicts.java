import java.io.OutputStream;
import java.io.PrintStream;
import java.math.BigInteger;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

import kafka.server.ControllerConfigurationValidator;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.server.config.AbstractKafkaConfig;
import org.apache.kafka.storage.internals.log.LogConfig;

/**
 * Prints which settings Kafka accepts, one case a line: the settings of the broker, those of a topic, and "accepted" or
 * Kafka's message. A broker's settings are added to those in the first line. The cases are the values on both sides of
 * every bound: of each setting alone, of two numbers that bound each other, and the combinations that are written out here.
 *
 * Run it, with the jars of Apache Kafka 4.4.0 in LIBS, in this folder. The empty file of hosts keeps names from being looked up:
 * java -Djdk.net.hosts.file=/dev/null -cp "LIBS/*" KafkaVerdicts.java > kafka-4.4.0-verdicts.tsv
 */
class KafkaVerdicts {
    private static final Map<String, String> BASE = settings("controller.listener.names=CONTROLLER; "
        + "controller.quorum.voters=1@localhost:9093; listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093; "
        + "log.dirs=/data; node.id=1; process.roles=broker,controller");

    private static final String ACCEPTED = "accepted";

    /** Cases that no search finds: settings of the broker, and after a bar those of a topic. No value removes a setting. */
    private static final String COMBINATIONS = """
        node.id=1; broker.id=2
        node.id=1; broker.id=1
        node.id; broker.id=1
        log.dirs; log.dir=/a
        log.dirs; log.dir=
        log.dirs=/a,/a
        log.dirs=/a,/b
        cordoned.log.dirs=/data
        cordoned.log.dirs=/other
        cordoned.log.dirs=*
        cordoned.log.dirs=*,/data
        group.coordinator.rebalance.protocols=classic
        group.coordinator.rebalance.protocols=consumer
        group.coordinator.rebalance.protocols=
        group.share.assignors=simple,simple
        group.share.assignors=simple,other
        max.connections.per.ip=0; max.connections.per.ip.overrides=127.0.0.1:5
        max.connections.per.ip=0; max.connections.per.ip.overrides=
        max.connections.per.ip.overrides=127.0.0.1:5,example.org:6
        max.connections.per.ip.overrides=::1:99999
        max.connections.per.ip.overrides=127.0.0.1
        max.connections.per.ip.overrides=127.0.0.1:x
        max.connections.per.ip.overrides=a b:5
        max.connections.per.ip.overrides=a/b:5
        listeners=PLAINTEXT://localhost:9092
        listeners=CONTROLLER://localhost:9093
        listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9092
        listeners=PLAINTEXT://localhost:0,CONTROLLER://localhost:0
        listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://[::1]:9092
        listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.2:9092
        listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://localhost:9092
        listeners=PLAINTEXT://localhost:9092,PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093
        listeners=PLAINTEXT://localhost:9092,PLAINTEXT://localhost:9094,CONTROLLER://localhost:9093
        listeners=PLAINTEXT://localhost:9092,B://localhost:9094,CONTROLLER://localhost:9093
        listeners=PLAINTEXT://localhost:9092,B://localhost:9094,CONTROLLER://localhost:9093; listener.security.protocol.map=B:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
        listeners=PLAINTEXT://localhost:9092,B://localhost:9094,CONTROLLER://localhost:9093; listener.security.protocol.map=B:PLAINTEXT,PLAINTEXT:PLAINTEXT
        listeners=PLAINTEXT://localhost:9092,B://localhost:9092,CONTROLLER://localhost:9093; listener.security.protocol.map=B:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
        listeners=PLAINTEXT://127.0.0.1:9092,B://[::1]:9092,CONTROLLER://localhost:9093; listener.security.protocol.map=B:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
        listener.security.protocol.map=PLAINTEXT:PLAINTEXT
        listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:TLS
        advertised.listeners=PLAINTEXT://broker:9092
        advertised.listeners=PLAINTEXT://0.0.0.0:9092
        advertised.listeners=PLAINTEXT://:9092
        advertised.listeners=SSL://broker:9092
        advertised.listeners=OTHER://broker:9092
        advertised.listeners=PLAINTEXT://broker:9092,PLAINTEXT://broker:9094
        advertised.listeners=PLAINTEXT://broker:9092,CONTROLLER://broker:9092
        advertised.listeners=CONTROLLER://broker:9093
        advertised.listeners=
        inter.broker.listener.name=PLAINTEXT
        inter.broker.listener.name=plaintext
        inter.broker.listener.name=CONTROLLER
        inter.broker.listener.name=SSL
        inter.broker.listener.name=OTHER
        inter.broker.listener.name=PLAINTEXT; security.inter.broker.protocol=PLAINTEXT
        listeners=PLAINTEXT://localhost:9092,B://localhost:9094,CONTROLLER://localhost:9093; listener.security.protocol.map=B:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT; advertised.listeners=B://broker:9094; inter.broker.listener.name=B
        listeners=PLAINTEXT://localhost:9092,B://localhost:9094,CONTROLLER://localhost:9093; listener.security.protocol.map=B:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT; advertised.listeners=B://broker:9094; inter.broker.listener.name=PLAINTEXT
        security.inter.broker.protocol=PLAINTEXT
        security.inter.broker.protocol=SSL
        early.start.listeners=PLAINTEXT
        early.start.listeners=CONTROLLER
        early.start.listeners=OTHER
        controller.listener.names=
        controller.listener.names=CONTROLLER,OTHER
        controller.listener.names=OTHER
        controller.listener.names=PLAINTEXT
        controller.quorum.voters
        controller.quorum.voters; controller.quorum.bootstrap.servers=localhost:9093
        controller.quorum.voters; controller.quorum.bootstrap.servers=localhost
        controller.quorum.voters=2@localhost:9093
        controller.quorum.voters=1@localhost:9093,2@other:9093
        controller.quorum.voters=localhost:9093
        controller.quorum.voters=x@localhost:9093
        controller.quorum.voters=1@localhost
        controller.quorum.voters=1@0.0.0.0:9093
        controller.quorum.voters=1@[::1]:9093
        controller.quorum.voters=1@::1:9093
        controller.quorum.voters=1@CONTROLLER://localhost:9093
        controller.quorum.voters=1@CONTROLLER://[::1]:9093
        controller.quorum.voters=1@CONTROLLER://::1:9093
        controller.quorum.voters=1@://localhost:9093
        controller.quorum.voters=1@[::1:9093
        controller.quorum.voters=1@[localhost]:9093
        controller.quorum.voters=1@A B://localhost:9093
        controller.quorum.voters=1@a b:9093
        controller.quorum.voters=1@:9093
        controller.quorum.voters=1@localhost:99999
        controller.quorum.voters=1@localhost:9093/
        controller.quorum.voters=1@1@localhost:9093
        controller.quorum.voters=+1@localhost:9093
        controller.quorum.voters=-1@localhost:9093
        controller.quorum.voters= 1@localhost:9093
        controller.quorum.voters=1 @localhost:9093
        controller.quorum.voters=1@
        controller.quorum.voters=1@localhost:
        controller.quorum.voters=1@localhost:+9093
        controller.quorum.voters; controller.quorum.bootstrap.servers=[::1]:9093
        controller.quorum.voters; controller.quorum.bootstrap.servers=::1:9093
        controller.quorum.voters; controller.quorum.bootstrap.servers=CONTROLLER://localhost:9093
        controller.quorum.voters; controller.quorum.bootstrap.servers=CONTROLLER://::1:9093
        controller.quorum.voters; controller.quorum.bootstrap.servers=://localhost:9093
        controller.quorum.voters; controller.quorum.bootstrap.servers=a b:9093
        controller.quorum.voters; controller.quorum.bootstrap.servers=:9093
        controller.quorum.voters; controller.quorum.bootstrap.servers=localhost:99999
        controller.quorum.voters; controller.quorum.bootstrap.servers=localhost:9093,127.0.0.1:9093
        controller.quorum.auto.join.enable=true
        process.roles=broker
        process.roles=broker; controller.quorum.voters=2@localhost:9093
        process.roles=broker; controller.quorum.voters=2@localhost:9093; listeners=PLAINTEXT://localhost:9092
        process.roles=broker; controller.quorum.voters=1@localhost:9093; listeners=PLAINTEXT://localhost:9092
        process.roles=broker; controller.quorum.voters=2@localhost:9093; listeners=PLAINTEXT://localhost:9092; controller.listener.names=
        process.roles=broker; controller.quorum.voters=2@localhost:9093; listeners=PLAINTEXT://localhost:9092; controller.quorum.auto.join.enable=true
        process.roles=controller
        process.roles=controller; listeners=CONTROLLER://localhost:9093
        process.roles=controller; listeners=CONTROLLER://localhost:9093; inter.broker.listener.name=CONTROLLER
        controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093
        controller.quorum.voters; controller.quorum.bootstrap.servers=a:9093,b:9093,c:9093
        controller.quorum.voters=2@b:9093,3@c:9093
        controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093; listeners=PLAINTEXT://localhost:9092
        controller.quorum.voters; controller.quorum.bootstrap.servers=a:9093,b:9093,c:9093; listeners=PLAINTEXT://localhost:9092
        controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093; listeners=CONTROLLER://localhost:9093
        controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093; controller.listener.names=CONTROLLER,OTHER
        controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093; listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9092
        controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093; listeners=PLAINTEXT://localhost:0,CONTROLLER://localhost:0
        controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093; listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093,C2://localhost:9094; controller.listener.names=CONTROLLER,C2; listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,C2:PLAINTEXT
        controller.quorum.voters=1@a:9093,1@b:9093
        controller.quorum.voters=1@a:9093,2@a:9093
        controller.quorum.voters=1@a:9093,2@b:9093; controller.quorum.bootstrap.servers=c:9093,d:9093
        controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093; controller.quorum.auto.join.enable=true
        controller.quorum.voters; controller.quorum.bootstrap.servers=a:9093,b:9093,c:9093; controller.quorum.auto.join.enable=true
        controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093; advertised.listeners=PLAINTEXT://broker:9092,CONTROLLER://broker:9093
        controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093; advertised.listeners=PLAINTEXT://:9092
        controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093; inter.broker.listener.name=CONTROLLER
        controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093; inter.broker.listener.name=OTHER
        controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093; listeners=PLAINTEXT://localhost:9092,B://localhost:9094,CONTROLLER://localhost:9093; listener.security.protocol.map=B:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL; inter.broker.listener.name=B
        controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093; listeners=PLAINTEXT://localhost:9092,B://localhost:9094,CONTROLLER://localhost:9093; listener.security.protocol.map=B:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL; inter.broker.listener.name=B; advertised.listeners=PLAINTEXT://broker:9092
        controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093; listeners=PLAINTEXT://localhost:9092,B://localhost:9094,CONTROLLER://localhost:9093; listener.security.protocol.map=B:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL; inter.broker.listener.name=b; advertised.listeners=B://broker:9094
        controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093; listeners=PLAINTEXT://localhost:9092,B://localhost:9094,CONTROLLER://localhost:9093; listener.security.protocol.map=B:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL; advertised.listeners=B://broker:9094
        controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093; listeners=PLAINTEXT://localhost:9092,B://localhost:9094,CONTROLLER://localhost:9093; listener.security.protocol.map=B:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL; inter.broker.listener.name=B; security.inter.broker.protocol=PLAINTEXT
        controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093; listeners=B://localhost:9092,CONTROLLER://localhost:9093; listener.security.protocol.map=B:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL
        controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093; listeners=B://localhost:9092,CONTROLLER://localhost:9093; listener.security.protocol.map=B:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL; inter.broker.listener.name=B
        controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093; security.inter.broker.protocol=SSL
        process.roles=broker; controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093; listeners=PLAINTEXT://localhost:9092
        process.roles=broker; controller.quorum.voters=2@b:9093,3@c:9093; listeners=PLAINTEXT://localhost:9092
        process.roles=broker; controller.quorum.voters=2@b:9093,3@c:9093
        process.roles=broker; controller.quorum.voters; controller.quorum.bootstrap.servers=a:9093,b:9093,c:9093; listeners=PLAINTEXT://localhost:9092
        process.roles=broker; controller.quorum.voters; controller.quorum.bootstrap.servers=a:9093,b:9093,c:9093
        process.roles=broker; controller.quorum.voters=2@b:9093,3@c:9093; listeners=PLAINTEXT://localhost:9092; advertised.listeners=PLAINTEXT://broker:9092,CONTROLLER://broker:9093
        process.roles=broker; controller.quorum.voters; listeners=PLAINTEXT://localhost:9092
        process.roles=broker; controller.quorum.voters; controller.quorum.bootstrap.servers=b:9093; listeners=PLAINTEXT://localhost:9092
        process.roles=controller; controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093
        process.roles=controller; controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093; listeners=CONTROLLER://localhost:9093
        process.roles=controller; controller.quorum.voters=2@b:9093,3@c:9093; listeners=CONTROLLER://localhost:9093
        process.roles=controller; controller.quorum.voters; controller.quorum.bootstrap.servers=a:9093,b:9093,c:9093; listeners=CONTROLLER://localhost:9093
        process.roles=controller; controller.quorum.voters; controller.quorum.bootstrap.servers=a:9093,b:9093,c:9093; listeners=PLAINTEXT://localhost:9092
        process.roles=controller; controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093; listeners=CONTROLLER://localhost:9093; advertised.listeners=CONTROLLER://a:9093
        process.roles=controller; controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093; listeners=CONTROLLER://localhost:9093; advertised.listeners=PLAINTEXT://a:9092
        process.roles=controller; controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093; listeners=CONTROLLER://localhost:9093; advertised.listeners=CONTROLLER://a:9093,PLAINTEXT://a:9092
        process.roles=controller; controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093; listeners=CONTROLLER://localhost:9093; advertised.listeners=OTHER://a:9093
        process.roles=controller; controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093; listeners=CONTROLLER://localhost:9093; inter.broker.listener.name=PLAINTEXT
        process.roles=controller; controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093; listeners=CONTROLLER://localhost:9093; inter.broker.listener.name=CONTROLLER
        process.roles=controller; controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093; listeners=CONTROLLER://localhost:9093; controller.listener.names=CONTROLLER,OTHER
        process.roles=controller; controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093; listeners
        process.roles=controller; controller.quorum.voters; listeners=CONTROLLER://localhost:9093
        process.roles=broker; controller.quorum.voters=2@b:9093,3@c:9093; listeners=PLAINTEXT://localhost:9092; controller.listener.names=CONTROLLER,OTHER
        process.roles=broker; controller.quorum.voters=2@b:9093,3@c:9093; listeners=PLAINTEXT://localhost:9092; controller.listener.names=OTHER
        replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector
        log.cleaner.min.compaction.lag.ms=7; log.cleaner.max.compaction.lag.ms=7
        log.cleaner.min.compaction.lag.ms=8; log.cleaner.max.compaction.lag.ms=7
        remote.log.storage.system.enable=true; log.retention.ms=7; log.local.retention.ms=7
        remote.log.storage.system.enable=true; log.retention.ms=7; log.local.retention.ms=8
        remote.log.storage.system.enable=true; log.retention.ms=7; log.local.retention.ms=-1
        remote.log.storage.system.enable=true; log.retention.ms=7; log.local.retention.ms=-2
        remote.log.storage.system.enable=true; log.retention.ms=-1; log.local.retention.ms=-1
        remote.log.storage.system.enable=true; log.retention.ms=-1; log.local.retention.ms=8
        remote.log.storage.system.enable=true; log.retention.minutes=1; log.local.retention.ms=60000
        remote.log.storage.system.enable=true; log.retention.minutes=1; log.local.retention.ms=60001
        remote.log.storage.system.enable=true; log.retention.bytes=7; log.local.retention.bytes=7
        remote.log.storage.system.enable=true; log.retention.bytes=7; log.local.retention.bytes=8
        remote.log.storage.system.enable=true; log.retention.bytes=7; log.local.retention.bytes=-1
        remote.log.storage.system.enable=true; log.retention.bytes=-1; log.local.retention.bytes=8
        log.retention.ms=7; log.local.retention.ms=8
        log.retention.bytes=7; log.local.retention.bytes=8
        | min.compaction.lag.ms=7; max.compaction.lag.ms=7
        | min.compaction.lag.ms=8; max.compaction.lag.ms=7
        log.cleaner.max.compaction.lag.ms=7 | min.compaction.lag.ms=7
        log.cleaner.max.compaction.lag.ms=7 | min.compaction.lag.ms=8
        log.cleaner.min.compaction.lag.ms=7 | max.compaction.lag.ms=6
        | unknown=1
        | log.retention.ms=1
        | cleanup.policy=compact,delete
        | cleanup.policy=delete,delete
        | cleanup.policy=delete,none
        | cleanup.policy=none
        | remote.storage.enable=true
        | remote.storage.enable=false; remote.log.copy.disable=true; remote.log.delete.on.disable=true
        | local.retention.ms=8; retention.ms=7
        remote.log.storage.system.enable=true | remote.storage.enable=true
        remote.log.storage.system.enable=true | remote.storage.enable=true; cleanup.policy=compact
        remote.log.storage.system.enable=true | remote.storage.enable=true; cleanup.policy=compact,delete
        remote.log.storage.system.enable=true | remote.storage.enable=true; cleanup.policy=
        remote.log.storage.system.enable=true; log.cleanup.policy=compact | remote.storage.enable=true
        remote.log.storage.system.enable=true | remote.storage.enable=true; retention.ms=7; local.retention.ms=7
        remote.log.storage.system.enable=true | remote.storage.enable=true; retention.ms=7; local.retention.ms=8
        remote.log.storage.system.enable=true | remote.storage.enable=true; retention.ms=7; local.retention.ms=-1
        remote.log.storage.system.enable=true | remote.storage.enable=true; retention.ms=-1; local.retention.ms=8
        remote.log.storage.system.enable=true | remote.storage.enable=true; retention.bytes=7; local.retention.bytes=7
        remote.log.storage.system.enable=true | remote.storage.enable=true; retention.bytes=7; local.retention.bytes=8
        remote.log.storage.system.enable=true | remote.storage.enable=true; retention.bytes=7; local.retention.bytes=-1
        remote.log.storage.system.enable=true | remote.storage.enable=true; retention.bytes=-1; local.retention.bytes=8
        remote.log.storage.system.enable=true; log.retention.ms=7 | remote.storage.enable=true; local.retention.ms=8
        remote.log.storage.system.enable=true | remote.storage.enable=true; remote.log.copy.disable=true
        remote.log.storage.system.enable=true | remote.storage.enable=true; remote.log.copy.disable=true; retention.ms=7; local.retention.ms=7
        remote.log.storage.system.enable=true | remote.storage.enable=true; remote.log.copy.disable=true; retention.ms=7; local.retention.ms=6
        remote.log.storage.system.enable=true | remote.storage.enable=true; remote.log.copy.disable=true; retention.bytes=7; local.retention.bytes=6
        """;

    private static final PrintStream OUT = System.out;

    /** The settings of the broker and of a topic; no settings of a topic at all is a case of the broker alone. */
    private record Case(Map<String, String> broker, Map<String, String> topic) {
        Case with(boolean ofTopic, String name, String value) {
            Map<String, String> changed = new LinkedHashMap<>(ofTopic ? topic : broker);
            changed.put(name, value);
            return ofTopic ? new Case(broker, changed) : new Case(changed, topic);
        }

        String verdict() {
            Map<String, String> all = new HashMap<>(BASE);
            all.putAll(broker);
            all.values().removeIf(value -> value == null);
            try {
                KafkaConfig config = new KafkaConfig(all, false);
                // The rest is what LogManager checks when a broker starts.
                Map<String, Object> log = config.extractLogConfigMap();
                boolean isRemote = config.remoteLogManagerConfig().isRemoteStorageSystemEnabled();
                LogConfig.validateBrokerLogConfigValues(log, isRemote);
                new LogConfig(log);
                if (!topic.isEmpty()) {
                    ConfigResource resource = new ConfigResource(ConfigResource.Type.TOPIC, "t");
                    new ControllerConfigurationValidator(config).validate(resource, topic, Map.of());
                }
                return ACCEPTED;
            } catch (Exception error) {
                return String.valueOf(error.getMessage()).replace("requirement failed: ", "").replaceAll("\\s+", " ");
            }
        }

        boolean isAccepted() {
            return verdict().equals(ACCEPTED);
        }

        void print() {
            OUT.println(line(broker) + "\t" + line(topic) + "\t" + verdict());
        }
    }

    public static void main(String[] arguments) {
        // Kafka logs to the standard output.
        System.setOut(new PrintStream(OutputStream.nullOutputStream()));
        new Case(BASE, Map.of()).print();
        searchAll(AbstractKafkaConfig.CONFIG_DEF, false);
        searchAll(LogConfig.configDefCopy(), true);
        COMBINATIONS.lines().forEach(line -> {
            String[] scopes = line.split("\\|", 2);
            new Case(settings(scopes[0]), settings(scopes.length > 1 ? scopes[1] : "")).print();
        });
    }

    /** Prints the values around the bounds of every setting, alone and together with the others that bound it. */
    private static void searchAll(ConfigDef definition, boolean ofTopic) {
        Case none = new Case(Map.of(), Map.of());
        // Numbers with a bound that is no validator's: another setting can move it.
        Map<String, TreeSet<BigInteger>> bounded = new TreeMap<>();
        for (ConfigDef.ConfigKey key : new TreeMap<>(definition.configKeys()).values()) {
            if (isWhole(key)) {
                TreeSet<BigInteger> edges = edges(none, ofTopic, key);
                edges.forEach(value -> none.with(ofTopic, key.name, value.toString()).print());
                if (edges.stream().anyMatch(value -> isCrossChecked(none.with(ofTopic, key.name, value.toString())))) {
                    bounded.put(key.name, edges);
                }
            } else {
                texts(key).forEach(text -> none.with(ofTopic, key.name, text).print());
            }
        }
        bounded.forEach((name, edges) -> bounded.forEach((other, values) -> {
            for (BigInteger value : values) {
                Case moved = none.with(ofTopic, other, value.toString());
                if (other.equals(name) || !moved.isAccepted()) {
                    continue;
                }
                boolean isMoved = edges.stream().map(BigInteger::toString).anyMatch(edge ->
                    moved.with(ofTopic, name, edge).isAccepted() != none.with(ofTopic, name, edge).isAccepted());
                if (isMoved) {
                    edges(moved, ofTopic, definition.configKeys().get(name))
                        .forEach(edge -> moved.with(ofTopic, name, edge.toString()).print());
                }
            }
        }));
    }

    private static boolean isCrossChecked(Case one) {
        String verdict = one.verdict();
        return !verdict.equals(ACCEPTED) && !verdict.startsWith("Invalid value");
    }

    private static boolean isWhole(ConfigDef.ConfigKey key) {
        return List.of(ConfigDef.Type.SHORT, ConfigDef.Type.INT, ConfigDef.Type.LONG).contains(key.type);
    }

    /** The smallest and the largest number of the setting's type, and the numbers on both sides of each bound. */
    private static TreeSet<BigInteger> edges(Case rest, boolean ofTopic, ConfigDef.ConfigKey key) {
        int bits = key.type == ConfigDef.Type.SHORT ? 15 : key.type == ConfigDef.Type.INT ? 31 : 63;
        BigInteger end = BigInteger.ONE.shiftLeft(bits);
        TreeSet<BigInteger> probes = new TreeSet<>(List.of(end.negate(), end.subtract(BigInteger.ONE)));
        for (int near = -3; near <= 10; near++) {
            probes.add(BigInteger.valueOf(near));
        }
        Matcher numbers = Pattern.compile("-?\\d+").matcher(key.validator + " " + key.defaultValue);
        while (numbers.find()) {
            probes.add(new BigInteger(numbers.group()));
        }
        TreeSet<BigInteger> edges = new TreeSet<>(List.of(probes.first(), probes.last()));
        BigInteger below = probes.first();
        boolean isBelowAccepted = rest.with(ofTopic, key.name, below.toString()).isAccepted();
        for (BigInteger probe : probes.tailSet(below, false)) {
            boolean isAccepted = rest.with(ofTopic, key.name, probe.toString()).isAccepted();
            if (isAccepted != isBelowAccepted) {
                BigInteger above = probe;
                while (above.subtract(below).compareTo(BigInteger.ONE) > 0) {
                    BigInteger middle = below.add(above).shiftRight(1);
                    if (rest.with(ofTopic, key.name, middle.toString()).isAccepted() == isAccepted) {
                        above = middle;
                    } else {
                        below = middle;
                    }
                }
                edges.addAll(List.of(below, above));
            }
            below = probe;
            isBelowAccepted = isAccepted;
        }
        return edges;
    }

    /** Values of a setting that is no whole number: none, a wrong one, those that its validator names, and lists of them. */
    private static List<String> texts(ConfigDef.ConfigKey key) {
        String validator = String.valueOf(key.validator).replace("(case insensitive) ", "");
        return switch (key.type) {
            case BOOLEAN -> List.of("", "true", "FALSE", "yes");
            case DOUBLE -> List.of("", "-0.01", "0", "0.5", "0.51", "1", "1.01");
            case CLASS, PASSWORD -> List.of("", "x");
            default -> {
                List<String> texts = new ArrayList<>(List.of("", "x"));
                if (validator.matches("\\[[a-zA-Z0-9_]+(, [a-zA-Z0-9_]+)+]")) {
                    texts.addAll(Arrays.asList(validator.substring(1, validator.length() - 1).split(", ")));
                    texts.add(texts.get(2).toUpperCase());
                    texts.add(texts.get(2).toLowerCase());
                }
                if (key.type == ConfigDef.Type.LIST) {
                    String last = texts.get(texts.size() - 1);
                    texts.addAll(List.of(last + "," + last, last + ",", last + ",," + last));
                }
                yield texts.stream().distinct().toList();
            }
        };
    }

    /** Reads "name=value; name=value"; a name without an equals sign gets null. */
    private static Map<String, String> settings(String line) {
        Map<String, String> settings = new LinkedHashMap<>();
        for (String setting : line.isBlank() ? new String[0] : line.trim().split("; ")) {
            String[] parts = setting.split("=", 2);
            settings.put(parts[0], parts.length > 1 ? parts[1] : null);
        }
        return settings;
    }

    private static String line(Map<String, String> settings) {
        return settings.entrySet().stream()
            .map(setting -> setting.getValue() == null ? setting.getKey() : setting.getKey() + "=" + setting.getValue())
            .collect(Collectors.joining("; "));
    }
}
