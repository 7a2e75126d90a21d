import java.util.ArrayList;
import java.util.List;

import org.testcontainers.kafka.ConfluentKafkaContainer;
import org.testcontainers.kafka.KafkaContainer;
import org.testcontainers.utility.DockerImageName;

/** Starts an image with both Kafka containers of Testcontainers, and runs a command with each address: Program IMAGE COMMAND... */
public class Program {
    public static void main(String[] arguments) throws Exception {
        DockerImageName image = DockerImageName.parse(arguments[0]);
        try (var kafka = new KafkaContainer(image.asCompatibleSubstituteFor("apache/kafka"))) {
            kafka.start();
            run(arguments, kafka.getBootstrapServers());
        }
        try (var kafka = new ConfluentKafkaContainer(image.asCompatibleSubstituteFor("confluentinc/cp-kafka"))) {
            kafka.start();
            run(arguments, kafka.getBootstrapServers());
        }
    }

    private static void run(String[] arguments, String address) throws Exception {
        var command = new ArrayList<>(List.of(arguments).subList(1, arguments.length));
        command.add(address);
        if (new ProcessBuilder(command).inheritIO().start().waitFor() != 0) {
            throw new IllegalStateException("the command has failed");
        }
    }
}
