import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.util.Map;
import java.util.SplittableRandom;
import org.apache.kafka.clients.producer.Callback;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Kafka's producer with its default settings, without a rate limit. The argument is the bytes of a value.
 *
 * <p>The input line "BOOTSTRAP TOPIC RUN" opens a producer, which keeps each random key for RUN records. For each further
 * line "SECONDS", it sends for that long, waits for the acknowledgements, and prints two lines: the number of records, and
 * the average bytes of its batches. An empty line closes it, and prints "closed".
 */
public record PeakProducer(KafkaProducer<byte[], byte[]> producer, String topic, int run, byte[] value) {
    /** The number of keys between two readings of the clock. */
    private static final int KEYS_PER_STEP = 32;
    private static final SplittableRandom KEYS = new SplittableRandom(1);

    private static final Callback EXIT_ON_ERROR = (metadata, error) -> {
        if (error != null) {
            error.printStackTrace();
            System.exit(1);
        }
    };

    public static void main(String[] arguments) throws Exception {
        byte[] value = "v".repeat(Integer.parseInt(arguments[0])).getBytes();
        var input = new BufferedReader(new InputStreamReader(System.in));

        for (String line; (line = input.readLine()) != null; ) {
            String[] words = line.split(" ");
            Map<String, Object> settings = Map.of("bootstrap.servers", words[0]);
            try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
                new PeakProducer(producer, words[1], Integer.parseInt(words[2]), value).serve(input);
            }

            // This turn's garbage must not pause the next.
            System.gc();
            System.out.println("closed");
        }
    }

    private void serve(BufferedReader input) throws Exception {
        for (String line; (line = input.readLine()) != null && !line.isEmpty(); ) {
            System.out.println(send(Double.parseDouble(line)));
            System.out.println(averageBatchBytes());
        }
    }

    /** Returns the number of records, once all are acknowledged. */
    private long send(double seconds) {
        long end = System.nanoTime() + (long) (seconds * 1e9);
        long records = 0;
        while (System.nanoTime() < end) {
            records += step();
        }

        producer.flush();
        return records;
    }

    private int step() {
        for (int keys = 0; keys < KEYS_PER_STEP; keys++) {
            byte[] key = ByteBuffer.allocate(Long.BYTES).putLong(KEYS.nextLong()).array();
            for (int records = 0; records < run; records++) {
                producer.send(new ProducerRecord<>(topic, key, value), EXIT_ON_ERROR);
            }
        }
        return KEYS_PER_STEP * run;
    }

    private Object averageBatchBytes() {
        var metrics = producer.metrics().values().stream();
        var average = metrics.filter(metric -> metric.metricName().name().equals("batch-size-avg")).findAny();
        return average.orElseThrow().metricValue();
    }
}
