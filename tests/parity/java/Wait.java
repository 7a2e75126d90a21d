import java.time.Duration;
import java.util.concurrent.Callable;
import java.util.concurrent.TimeoutException;
import java.util.function.Predicate;

/** Waiting for a condition, with a deadline. */
final class Wait {
    private static final Duration TIMEOUT = Duration.ofSeconds(45);
    private static final long PAUSE_MS_MAX = 200;

    /** Repeats the attempt until its result is final, and returns that. */
    static <T> T until(Callable<T> attempt, Predicate<T> isFinal) throws Exception {
        long start = System.nanoTime();
        for (long pauseMs = 5; ; pauseMs = Math.min(pauseMs + 5, PAUSE_MS_MAX)) {
            T result = attempt.call();
            if (isFinal.test(result)) {
                return result;
            }
            if (System.nanoTime() - start > TIMEOUT.toNanos()) {
                throw new TimeoutException("still " + result);
            }
            Thread.sleep(pauseMs);
        }
    }
}
