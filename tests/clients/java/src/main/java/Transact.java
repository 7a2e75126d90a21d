import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerConfig;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Runs one transaction for each line of standard input, and prints its outcome: {@code ok}, {@code fail} if it has definitely not
 * committed, or {@code info}. A producer that cannot go on is replaced by one with the same transactional id.
 *
 * <p>A line is {@code commit|abort|abandon OFFSET PARTITION:VALUE...}. The offset is committed for the partition of the command line.
 */
final class Transact {
    private final Map<String, Object> config = new HashMap<>();
    private final String topic;
    private final ConsumerGroupMetadata group;
    private final TopicPartition consumed;
    private KafkaProducer<byte[], byte[]> producer;

    @SuppressWarnings("removal") // The group has no members, and so no consumer that could tell its metadata.
    Transact(String bootstrap, List<String> arguments) {
        topic = arguments.get(0);
        consumed = new TopicPartition(topic, Integer.parseInt(arguments.get(1)));
        group = new ConsumerGroupMetadata(arguments.get(2));
        config.put(ProducerConfig.BOOTSTRAP_SERVERS_CONFIG, bootstrap);
        config.put(ProducerConfig.TRANSACTIONAL_ID_CONFIG, arguments.get(3));
        config.put(ProducerConfig.TRANSACTION_TIMEOUT_CONFIG, arguments.get(4));
        config.put(ProducerConfig.KEY_SERIALIZER_CLASS_CONFIG, ByteArraySerializer.class);
        config.put(ProducerConfig.VALUE_SERIALIZER_CLASS_CONFIG, ByteArraySerializer.class);
        config.put(ProducerConfig.REQUEST_TIMEOUT_MS_CONFIG, 2000);
        config.put(ProducerConfig.RECONNECT_BACKOFF_MAX_MS_CONFIG, 100);
        config.put(ProducerConfig.RETRY_BACKOFF_MAX_MS_CONFIG, 200);
    }

    void run() throws IOException {
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            System.out.println(transact(List.of(line.split(" "))));
        }
    }

    private String transact(List<String> words) {
        String outcome = "fail";
        try {
            write(Long.parseLong(words.get(1)), words.subList(2, words.size()));
            if (words.get(0).equals("commit")) {
                outcome = "info";
                commit();
                return "ok";
            }
        } catch (KafkaException | IllegalStateException error) {
            System.err.println("Java: " + error + ", caused by " + error.getCause());
        }
        if (!words.get(0).equals("abandon") && abort()) {
            return "fail";
        }
        producer.close(Duration.ZERO);
        producer = null;
        return outcome;
    }

    private void write(long offset, List<String> records) {
        if (producer == null) {
            producer = new KafkaProducer<>(config);
            producer.initTransactions();
        }
        producer.beginTransaction();
        for (String record : records) {
            String[] parts = record.split(":");
            byte[] value = ByteBuffer.allocate(Long.BYTES).putLong(Long.parseLong(parts[1])).array();
            producer.send(new ProducerRecord<>(topic, Integer.valueOf(parts[0]), null, value));
        }
        producer.sendOffsetsToTransaction(Map.of(consumed, new OffsetAndMetadata(offset)), group);
        producer.flush();
    }

    private void commit() {
        while (true) {
            try {
                producer.commitTransaction();
                return;
            } catch (TimeoutException error) {
                // The commit goes on, and the only thing that the client allows now is to wait for it again.
            }
        }
    }

    private boolean abort() {
        try {
            producer.abortTransaction();
            return true;
        } catch (KafkaException | IllegalStateException error) {
            return false;
        }
    }
}
