import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.Map;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Kafka's producer with its default settings. The arguments are the records per second and the bytes of a value.
 *
 * <p>For each input line "BOOTSTRAP TOPIC SECONDS", it sends at that rate for half of the time, then a burst without a
 * limit, and then the other half. It prints three lines of milliseconds: the p50 of the first half, and for each half
 * the worst p99 of its windows.
 */
public record PacedProducer(KafkaProducer<byte[], byte[]> producer, String topic, int rate, byte[] value) {
    private static final int WINDOW_SECONDS = 5;
    /** The records of the burst, as a multiple of those of a half. */
    private static final int BURST = 8;

    public static void main(String[] arguments) throws Exception {
        int rate = Integer.parseInt(arguments[0]);
        byte[] value = "v".repeat(Integer.parseInt(arguments[1])).getBytes();
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            String[] words = line.split(" ");
            Map<String, Object> settings = Map.of("bootstrap.servers", words[0]);
            String report;
            try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
                report = new PacedProducer(producer, words[1], rate, value).measure(Double.parseDouble(words[2]));
            }
            // This turn's garbage must not pause the next.
            System.gc();
            System.out.println(report);
        }
    }

    private String measure(double seconds) {
        int half = (int) (seconds * rate / 2);
        long interval = 1_000_000_000L / rate;
        // The first record waits for the connection, the metadata and the producer id.
        send(1, 0);
        long[] before = send(half, interval);
        send(BURST * half, 0);
        long[] after = send(half, interval);
        return percentile(before, 50) + "\n" + worstP99(before) + "\n" + worstP99(after);
    }

    /** Returns the nanoseconds from when each record was due to its acknowledgement. */
    private long[] send(int count, long intervalNanos) {
        long[] latencies = new long[count];
        long start = System.nanoTime();
        for (int next = 0; next < count; next++) {
            int number = next;
            long due = start + number * intervalNanos;
            while (System.nanoTime() < due) {
                LockSupport.parkNanos(due - System.nanoTime());
            }
            byte[] key = ByteBuffer.allocate(Long.BYTES).putLong(number).array();
            producer.send(new ProducerRecord<>(topic, key, value), (metadata, error) -> {
                if (error != null) {
                    error.printStackTrace();
                    System.exit(1);
                }
                latencies[number] = System.nanoTime() - due;
            });
        }
        producer.flush();
        return latencies;
    }

    private double worstP99(long[] latencies) {
        double worst = 0;
        for (int from = 0; from < latencies.length; from += WINDOW_SECONDS * rate) {
            int to = Math.min(from + WINDOW_SECONDS * rate, latencies.length);
            worst = Math.max(worst, percentile(Arrays.copyOfRange(latencies, from, to), 99));
        }
        return worst;
    }

    private static double percentile(long[] nanos, int percent) {
        return Arrays.stream(nanos).sorted().toArray()[nanos.length * percent / 100] / 1e6;
    }
}
