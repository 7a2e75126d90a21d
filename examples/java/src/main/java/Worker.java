import com.google.gson.Gson;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Sends a welcome e-mail for each job of the queue {@code email}, ten at a time. */
public final class Worker {
    private static final int CONCURRENCY = 10;
    private static final long SEND_MS = Long.parseLong(System.getenv().getOrDefault("SEND_MS", "0"));
    /** A third of the shortest lock. */
    private static final long RENEWAL_SECONDS = 5;
    private static final Gson GSON = new Gson();

    record User(long userId, String email) {}

    /** Call your mail service here. A job can be delivered twice, so pass it {@code userId} as an idempotency key. */
    static void sendWelcomeEmail(User user) throws InterruptedException {
        if (!user.email().contains("@")) {
            throw new IllegalArgumentException("cannot send to " + user.email());
        }
        Thread.sleep(SEND_MS);
        System.out.println("welcomed user " + user.userId() + " at " + user.email());
    }

    static AcknowledgeType process(ConsumerRecord<String, String> job) {
        try {
            sendWelcomeEmail(GSON.fromJson(job.value(), User.class));
            return AcknowledgeType.ACCEPT;
        } catch (Exception error) {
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
            var previous = Map.<ConsumerRecord<String, String>, CompletableFuture<AcknowledgeType>>of();
            while (true) {
                var jobs = consumer.poll(Duration.ofSeconds(1));
                if (jobs.isEmpty()) {
                    continue;
                }
                var outcomes = new HashMap<ConsumerRecord<String, String>, CompletableFuture<AcknowledgeType>>();
                for (var job : jobs) {
                    // A poll returns the renewed jobs again, which are still running.
                    var running = previous.get(job);
                    outcomes.put(job, running != null ? running : CompletableFuture.supplyAsync(() -> process(job), threads));
                }
                CompletableFuture.allOf(outcomes.values().toArray(CompletableFuture[]::new))
                        .completeOnTimeout(null, RENEWAL_SECONDS, TimeUnit.SECONDS)
                        .join();
                outcomes.forEach((job, outcome) -> consumer.acknowledge(job, outcome.getNow(AcknowledgeType.RENEW)));
                previous = outcomes;
                consumer.commitSync();
            }
        } finally {
            threads.shutdown();
        }
    }
}
