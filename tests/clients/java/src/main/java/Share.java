import java.time.Duration;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.errors.AuthorizationException;
import org.apache.kafka.common.serialization.StringDeserializer;

/** The command {@code share}: a share consumer that treats each record as its value says. */
final class Share {
    private final Map<String, Object> config = new HashMap<>();
    private final String topic;
    /** The deliveries whose lock was renewed. A later poll returns them again. */
    private final Set<List<Object>> renewed = new HashSet<>();

    Share(String bootstrap, List<String> arguments) {
        topic = arguments.get(1);
        config.put("bootstrap.servers", bootstrap);
        config.put("group.id", arguments.get(0));
        config.put("share.acknowledgement.mode", "explicit");
        if (arguments.size() > 2) {
            String authority = arguments.get(2), user = arguments.get(3), password = arguments.get(4);
            config.putAll(new Login(bootstrap, authority, "SCRAM-SHA-256", user, password, null, null, 0).config());
        }
    }

    void run() throws InterruptedException {
        Lines.InputEnd ended = Lines.inputEnd();
        try (var consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic));
            while (!ended.isReached()) {
                ConsumerRecords<String, String> records = poll(consumer);
                if (!records.isEmpty()) {
                    printReceived(records);
                    acknowledge(consumer, records);
                }
            }
        }
    }

    private static ConsumerRecords<String, String> poll(KafkaShareConsumer<String, String> consumer) {
        try {
            return consumer.poll(Duration.ofMillis(100));
        } catch (AuthorizationException denied) {
            // Closing would take 30 s, in which the client tries to leave a group that it has never joined.
            consumer.close(Duration.ZERO);
            throw denied;
        }
    }

    private void printReceived(ConsumerRecords<String, String> records) {
        List<Object> received = new ArrayList<>();
        for (ConsumerRecord<String, String> record : records) {
            if (!renewed.contains(delivery(record))) {
                received.add(List.of(record.partition(), record.offset(), count(record), record.value()));
            }
        }
        Lines.print(Map.of("event", "received", "micros", micros(), "records", received));
    }

    private void acknowledge(KafkaShareConsumer<String, String> consumer, ConsumerRecords<String, String> records)
            throws InterruptedException {
        List<Object> sent = new ArrayList<>();
        for (ConsumerRecord<String, String> record : records) {
            String verb = work(record);
            consumer.acknowledge(record, AcknowledgeType.valueOf(verb.toUpperCase(Locale.ROOT)));
            sent.add(List.of(record.partition(), record.offset(), verb));
        }
        Lines.print(Map.of("event", "acknowledging", "micros", micros(), "records", sent));
        List<Object> results = new ArrayList<>();
        consumer.commitSync().forEach((where, error) -> results.add(List.of(where.partition(), error.map(Object::toString).orElse(""))));
        Lines.print(Map.of("event", "acknowledged", "micros", micros(), "results", results));
    }

    /** Performs the step of this delivery, and returns the type of its acknowledgement. */
    private String work(ConsumerRecord<String, String> record) throws InterruptedException {
        String[] words = record.value().split(" ");
        String step = words[Math.min(count(record), words.length - 1)];
        if (step.equals("slow")) {
            Thread.sleep(100);
            return "accept";
        }
        return step.equals("renew") && !renewed.add(delivery(record)) ? "accept" : step;
    }

    private static List<Object> delivery(ConsumerRecord<String, String> record) {
        return List.of(record.partition(), record.offset(), count(record));
    }

    private static int count(ConsumerRecord<String, String> record) {
        return record.deliveryCount().orElseThrow();
    }

    private static long micros() {
        return ChronoUnit.MICROS.between(Instant.EPOCH, Instant.now());
    }
}
