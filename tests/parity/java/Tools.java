import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.util.Arrays;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.common.utils.internals.Exit;

/**
 * Runs Kafka's console tools in this JVM, which saves a second for each command. A line of standard input is a command,
 * with tabs between its words. The answer has both outputs of the tool and its exit code, and ends with a zero byte.
 */
final class Tools {
    private static final String PACKAGE = "org.apache.kafka.tools.";
    /** The classes that the scripts in Kafka's bin folder start. */
    private static final Map<String, String> CLASSES = Map.ofEntries(
        Map.entry("kafka-acls", PACKAGE + "AclCommand"),
        Map.entry("kafka-broker-api-versions", PACKAGE + "BrokerApiVersionsCommand"),
        Map.entry("kafka-client-metrics", PACKAGE + "ClientMetricsCommand"),
        Map.entry("kafka-cluster", PACKAGE + "ClusterTool"),
        Map.entry("kafka-configs", PACKAGE + "ConfigCommand"),
        Map.entry("kafka-console-consumer", PACKAGE + "consumer.ConsoleConsumer"),
        Map.entry("kafka-console-producer", PACKAGE + "ConsoleProducer"),
        Map.entry("kafka-console-share-consumer", PACKAGE + "consumer.ConsoleShareConsumer"),
        Map.entry("kafka-consumer-groups", PACKAGE + "consumer.group.ConsumerGroupCommand"),
        Map.entry("kafka-delete-records", PACKAGE + "DeleteRecordsCommand"),
        Map.entry("kafka-features", PACKAGE + "FeatureCommand"),
        Map.entry("kafka-get-offsets", PACKAGE + "GetOffsetShell"),
        Map.entry("kafka-groups", PACKAGE + "GroupsCommand"),
        Map.entry("kafka-leader-election", PACKAGE + "LeaderElectionCommand"),
        Map.entry("kafka-log-dirs", PACKAGE + "LogDirsCommand"),
        Map.entry("kafka-metadata-quorum", PACKAGE + "MetadataQuorumCommand"),
        Map.entry("kafka-reassign-partitions", PACKAGE + "reassign.ReassignPartitionsCommand"),
        Map.entry("kafka-share-groups", PACKAGE + "consumer.group.ShareGroupCommand"),
        Map.entry("kafka-storage", "kafka.tools.StorageTool"),
        Map.entry("kafka-topics", PACKAGE + "TopicCommand"),
        Map.entry("kafka-transactions", PACKAGE + "TransactionsCommand"));
    private static final ByteArrayOutputStream OUTPUT = new ByteArrayOutputStream();

    public static void main(String[] unused) throws Exception {
        Locale.setDefault(Locale.ROOT);
        var commands = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        var answers = new PrintStream(System.out, false, UTF_8);
        // Scala keeps the streams that it sees first, so they are replaced once and for all.
        System.setIn(InputStream.nullInputStream());
        System.setOut(new PrintStream(OUTPUT, true, UTF_8));
        System.setErr(System.out);
        // Some tools end the JVM after their --help, without Kafka's Exit.
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            answers.print(OUTPUT.toString(UTF_8) + "\0");
            answers.flush();
        }));
        try {
            for (String command; (command = commands.readLine()) != null; ) {
                String[] words = command.split("\t", -1);
                var tool = Class.forName(CLASSES.getOrDefault(words[0], words[0]));
                answers.print(call(tool, Arrays.copyOfRange(words, 1, words.length)) + "\0");
                answers.flush();
            }
        } catch (ReflectiveOperationException error) {
            answers.println(error);
            answers.flush();
        } finally {
            // Tools leave threads behind.
            Runtime.getRuntime().halt(0);
        }
    }

    private static String call(Class<?> tool, String[] arguments) throws ReflectiveOperationException {
        // Only the first end counts: a tool may catch the error that stands in for its exit, and go on.
        var printed = new CompletableFuture<String>();
        Exit.setExitProcedure((code, message) -> {
            printed.complete(OUTPUT.toString(UTF_8) + (code == 0 ? "" : "\n[exit " + code + "]"));
            throw new Error("exit");
        });
        OUTPUT.reset();
        try {
            tool.getMethod("main", String[].class).invoke(null, (Object) arguments);
        } catch (InvocationTargetException uncaught) {
            printed.complete(OUTPUT.toString(UTF_8) + uncaught.getCause() + "\n[exit 1]");
        }
        return printed.getNow(OUTPUT.toString(UTF_8));
    }
}
