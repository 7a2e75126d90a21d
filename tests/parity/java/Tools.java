import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.regex.Pattern;
import org.apache.kafka.common.utils.Exit;

/** Runs Kafka's console tools in this JVM, which saves a second for each command. */
final class Tools {
    private static final String PACKAGE = "org.apache.kafka.tools.";
    /** The classes that the scripts in Kafka's bin folder start. */
    private static final Map<String, String> CLASSES = Map.ofEntries(
        Map.entry("kafka-client-metrics", PACKAGE + "ClientMetricsCommand"),
        Map.entry("kafka-cluster", PACKAGE + "ClusterTool"),
        Map.entry("kafka-configs", "kafka.admin.ConfigCommand"),
        Map.entry("kafka-consumer-groups", PACKAGE + "consumer.group.ConsumerGroupCommand"),
        Map.entry("kafka-delete-records", PACKAGE + "DeleteRecordsCommand"),
        Map.entry("kafka-features", PACKAGE + "FeatureCommand"),
        Map.entry("kafka-get-offsets", PACKAGE + "GetOffsetShell"),
        Map.entry("kafka-groups", PACKAGE + "GroupsCommand"),
        Map.entry("kafka-leader-election", PACKAGE + "LeaderElectionCommand"),
        Map.entry("kafka-log-dirs", PACKAGE + "LogDirsCommand"),
        Map.entry("kafka-metadata-quorum", PACKAGE + "MetadataQuorumCommand"),
        Map.entry("kafka-reassign-partitions", PACKAGE + "reassign.ReassignPartitionsCommand"),
        Map.entry("kafka-topics", PACKAGE + "TopicCommand"),
        Map.entry("kafka-transactions", PACKAGE + "TransactionsCommand"));
    private static final Pattern WORD = Pattern.compile("'([^']*)'|\\S+");
    private static final ByteArrayOutputStream OUTPUT = new ByteArrayOutputStream();

    static {
        // Scala keeps the streams that it sees first, so they are replaced once and for all.
        System.setOut(new PrintStream(OUTPUT, true, UTF_8));
        System.setErr(System.out);
    }

    /**
     * Runs a command, and returns the lines of both its outputs and its exit code. Stack frames are left out, and so
     * is padding, which depends on ids. An argument in JSON is written to a file in {@code folder}.
     */
    static List<String> run(String command, String bootstrap, Path folder) throws Exception {
        List<String> words = new ArrayList<>();
        for (var match : WORD.matcher(command).results().toList()) {
            String word = match.group(1) == null ? match.group() : match.group(1);
            words.add(word.startsWith("{") ? Files.writeString(folder.resolve("argument.json"), word).toString() : word);
        }
        String tool = words.remove(0);
        words.addAll(tool.equals("kafka-cluster") ? 1 : 0, List.of("--bootstrap-server", bootstrap));
        var lines = call(Class.forName(CLASSES.getOrDefault(tool, tool)), words.toArray(String[]::new)).lines();
        return lines.filter(line -> !line.matches("\\s*|\t(at|\\.\\.\\.) .*"))
            .map(line -> line.strip().replaceAll("\\s+", " "))
            .toList();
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
