import com.google.gson.Gson;
import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Sends a welcome e-mail for each job of the queue {@code email}, ten at a time. */
public final class Worker {
    private static final int CONCURRENCY = 10;
    private static final Gson GSON = new Gson();

    record User(long userId, String email) {}

    /** Call your mail service here. A job can be delivered twice, so pass it {@code userId} as an idempotency key. */
    static void sendWelcomeEmail(User user) {
        if (!user.email().contains("@")) {
            throw new IllegalArgumentException("cannot send to " + user.email());
        }
        System.out.println("welcomed user " + user.userId() + " at " + user.email());
    }

    static AcknowledgeType process(ConsumerRecord<String, String> job) {
        try {
            sendWelcomeEmail(GSON.fromJson(job.value(), User.class));
            return AcknowledgeType.ACCEPT;
        } catch (RuntimeException error) {
            System.err.println("attempt " + job.deliveryCount().orElseThrow() + " failed: " + error.getMessage());
            // The queue delivers the job again after its backoff, or moves it to the dead letters after the last attempt.
            return AcknowledgeType.RELEASE;
        }
    }

    public static void main(String[] arguments) {
        Map<String, Object> config = Map.of(
                "bootstrap.servers", arguments.length > 0 ? arguments[0] : "localhost:9092",
                "group.id", "email",
                "share.acknowledgement.mode", "explicit",
                "share.acquire.mode", "record_limit",
                "max.poll.records", CONCURRENCY);
        ExecutorService threads = Executors.newFixedThreadPool(CONCURRENCY);
        try (var consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("email"));
            while (true) {
                var outcomes = new LinkedHashMap<ConsumerRecord<String, String>, CompletableFuture<AcknowledgeType>>();
                for (var job : consumer.poll(Duration.ofSeconds(1))) {
                    outcomes.put(job, CompletableFuture.supplyAsync(() -> process(job), threads));
                }
                outcomes.forEach((job, outcome) -> consumer.acknowledge(job, outcome.join()));
                consumer.commitSync();
            }
        } finally {
            threads.shutdown();
        }
    }
}
