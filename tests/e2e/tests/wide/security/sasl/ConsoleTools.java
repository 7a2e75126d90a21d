import java.io.ByteArrayInputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.kafka.common.utils.internals.Exit;
import org.apache.kafka.tools.ConsoleProducer;
import org.apache.kafka.tools.TopicCommand;
import org.apache.kafka.tools.consumer.ConsoleConsumer;

/** Has Kafka's tools create a topic, write its name to it and print that, for each line {@code BOOTSTRAP CONFIG TOPIC} of a file. */
public final class ConsoleTools {
    public static void main(String[] arguments) throws Exception {
        System.setProperty("org.apache.kafka.sasl.oauthbearer.allowed.urls", arguments[1]);
        // All tools share this JVM, which saves a second for each.
        Exit.setExitProcedure((code, message) -> {
            if (code != 0) {
                Runtime.getRuntime().halt(code);
            }
        });
        for (String line : Files.readAllLines(Path.of(arguments[0]))) {
            String[] words = line.split(" ");
            String common = "--bootstrap-server %s --command-config %s --topic %s".formatted((Object[]) words);
            TopicCommand.main((common + " --create").split(" "));
            System.setIn(new ByteArrayInputStream(words[2].getBytes()));
            ConsoleProducer.main((common + " --sync --command-property linger.ms=0").split(" "));
            String first = " --partition 0 --offset earliest --max-messages 1 --command-property fetch.max.wait.ms=10";
            ConsoleConsumer.main((common + first).split(" "));
        }
    }
}
