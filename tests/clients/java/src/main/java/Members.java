import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.kafka.clients.consumer.ConsumerConfig;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.CooperativeStickyAssignor;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/** Members of one group, each in a thread of its own, that join and leave as standard input says. */
final class Members {
    /** A KIP-848 consumer takes over a partition in up to six steps, and each of them waits for the next call of poll. */
    private static final Duration POLL_TIMEOUT = Duration.ofMillis(20);

    private final String bootstrap;
    private final String group;
    private final String topic;

    Members(String bootstrap, List<String> arguments) {
        this.bootstrap = bootstrap;
        this.group = arguments.get(0);
        this.topic = arguments.get(1);
    }

    void run() {
        Map<String, Member> members = new HashMap<>();
        new BufferedReader(new InputStreamReader(System.in)).lines().map(line -> line.split(" ")).forEach(words -> {
            if (words[0].equals("join")) {
                members.put(words[1], new Member(words[1], words[2]));
                members.get(words[1]).start();
            } else {
                members.remove(words[1]).isLeaving = true;
            }
        });
        members.values().forEach(member -> member.isLeaving = true);
    }

    private final class Member extends Thread implements ConsumerRebalanceListener {
        private final String protocol;
        /** The partitions that are assigned, and of which no record has come since. */
        private final Set<TopicPartition> unread = new HashSet<>();
        private volatile boolean isLeaving;

        Member(String name, String protocol) {
            super(name);
            this.protocol = protocol;
        }

        @Override
        public void run() {
            Map<String, Object> config = new HashMap<>();
            config.put(ConsumerConfig.BOOTSTRAP_SERVERS_CONFIG, bootstrap);
            config.put(ConsumerConfig.GROUP_ID_CONFIG, group);
            config.put(ConsumerConfig.GROUP_PROTOCOL_CONFIG, protocol);
            if (protocol.equals("classic")) {
                config.put(ConsumerConfig.PARTITION_ASSIGNMENT_STRATEGY_CONFIG, List.of(CooperativeStickyAssignor.class));
                config.put(ConsumerConfig.HEARTBEAT_INTERVAL_MS_CONFIG, 300);
            }
            try (var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
                consumer.subscribe(List.of(topic), this);
                while (!isLeaving) {
                    var read = consumer.poll(POLL_TIMEOUT).partitions().stream().filter(unread::remove).toList();
                    if (!read.isEmpty()) {
                        print("reading", read);
                    }
                }
            }
            print("left", List.of());
        }

        @Override
        public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
            unread.addAll(partitions);
            print("assigned", partitions);
        }

        @Override
        public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
            print("revoked", partitions);
        }

        @Override
        public void onPartitionsLost(Collection<TopicPartition> partitions) {
            print("lost", partitions);
        }

        private void print(String event, Collection<TopicPartition> partitions) {
            List<Integer> indexes = partitions.stream().map(TopicPartition::partition).toList();
            Lines.print(Map.of("member", getName(), "event", event, "partitions", indexes, "millis", System.currentTimeMillis()));
        }
    }
}
