import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Random;
import org.apache.kafka.clients.consumer.ConsumerConfig;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerConfig;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.errors.ApplicationRecoverableException;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Copies the values of one topic to another exactly once: each transaction has the copies and the offsets of their originals. */
final class Transform {
    private final String source;
    private final String target;
    private final Random dice;
    private final KafkaConsumer<byte[], byte[]> consumer;
    private final KafkaProducer<byte[], byte[]> producer;

    /** The arguments are GROUP FROM TO TRANSACTIONAL_ID TIMEOUT_MS RECORDS. */
    Transform(String bootstrap, List<String> arguments) {
        source = arguments.get(1);
        target = arguments.get(2);
        dice = new Random(arguments.get(3).hashCode());
        consumer = new KafkaConsumer<>(
                Map.of(
                        ConsumerConfig.BOOTSTRAP_SERVERS_CONFIG, bootstrap,
                        ConsumerConfig.GROUP_ID_CONFIG, arguments.get(0),
                        ConsumerConfig.AUTO_OFFSET_RESET_CONFIG, "earliest",
                        ConsumerConfig.ENABLE_AUTO_COMMIT_CONFIG, false,
                        ConsumerConfig.ISOLATION_LEVEL_CONFIG, "read_committed",
                        ConsumerConfig.HEARTBEAT_INTERVAL_MS_CONFIG, 200,
                        ConsumerConfig.SESSION_TIMEOUT_MS_CONFIG, 6000,
                        // After an abort the consumer goes back, and has to wait for the fetch that is under way.
                        ConsumerConfig.FETCH_MAX_WAIT_MS_CONFIG, 50,
                        ConsumerConfig.MAX_POLL_RECORDS_CONFIG, arguments.get(5)),
                new ByteArrayDeserializer(),
                new ByteArrayDeserializer());
        producer = new KafkaProducer<>(
                Map.of(
                        ProducerConfig.BOOTSTRAP_SERVERS_CONFIG, bootstrap,
                        ProducerConfig.TRANSACTIONAL_ID_CONFIG, arguments.get(3),
                        ProducerConfig.TRANSACTION_TIMEOUT_CONFIG, arguments.get(4)),
                new ByteArraySerializer(),
                new ByteArraySerializer());
    }

    void run() {
        Lines.InputEnd ended = Lines.inputEnd();
        try (consumer; producer) {
            retry(producer::initTransactions);
            consumer.subscribe(List.of(source));
            while (!ended.isReached()) {
                ConsumerRecords<byte[], byte[]> records = consumer.poll(Duration.ofMillis(100));
                if (!records.isEmpty() && !copy(records, dice.nextInt(5) > 0)) {
                    records.partitions().forEach(part -> consumer.seek(part, records.records(part).get(0).offset()));
                }
            }
        }
    }

    /** Writes the records and their offsets in one transaction. Returns true if that was committed. */
    private boolean copy(ConsumerRecords<byte[], byte[]> records, boolean commits) {
        try {
            producer.beginTransaction();
            records.forEach(record -> producer.send(new ProducerRecord<>(target, record.value(), record.value())));
            producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
            if (commits) {
                retry(producer::commitTransaction);
                return true;
            }
            producer.flush();
        } catch (ApplicationRecoverableException fenced) {
            throw fenced;
        } catch (KafkaException failure) {
            System.err.println("aborting: " + failure);
        }
        retry(producer::abortTransaction);
        return false;
    }

    private static void retry(Runnable call) {
        while (true) {
            try {
                call.run();
                return;
            } catch (TimeoutException timeout) {
                System.err.println("retrying: " + timeout);
            }
        }
    }
}
