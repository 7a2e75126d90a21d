import java.io.FileReader;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.CountDownLatch;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.CloseOptions;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.Stores;

/**
 * Two instances that count the words of the topic `lines`, and write "WORD COUNT" to `counts`. The first leaves at the line "leave". The
 * argument is a file with settings.
 */
public class TwoCounters {
    static final CountDownLatch LEAVE = new CountDownLatch(1);

    public static void main(String[] arguments) throws Exception {
        var first = start(arguments[0], 1);
        start(arguments[0], 2);

        while (!hasStandby(first)) {
            Thread.sleep(100);
        }
        System.out.println("interactive queries find a standby");

        LEAVE.await();
        first.close(CloseOptions.groupMembershipOperation(CloseOptions.GroupMembershipOperation.LEAVE_GROUP));
    }

    static boolean hasStandby(KafkaStreams streams) {
        if (streams.state() != KafkaStreams.State.RUNNING) {
            return false;
        }
        var hosts = streams.queryMetadataForKey("words", "any", Serdes.String().serializer());
        return hosts != null && hosts.standbyHosts().size() == 1 && !hosts.standbyHosts().contains(hosts.activeHost());
    }

    static KafkaStreams start(String file, int number) throws Exception {
        var settings = new Properties();
        settings.load(new FileReader(file));
        settings.put("default.key.serde", Serdes.StringSerde.class);
        settings.put("default.value.serde", Serdes.StringSerde.class);
        settings.put("state.dir", System.getProperty("java.io.tmpdir") + "/state-" + number);
        // This is only a name for the metadata of interactive queries. Nothing listens there or connects to it.
        settings.put("application.server", "localhost:" + number);

        var builder = new StreamsBuilder();
        builder.<String, String>stream("lines")
            .peek((key, line) -> {
                if (line.equals("leave")) {
                    LEAVE.countDown();
                }
            })
            .flatMapValues(line -> List.of(line.split(" ")))
            .groupBy((key, word) -> word)
            .count(Materialized.as(Stores.inMemoryKeyValueStore("words")))
            .toStream()
            .mapValues((word, count) -> word + " " + count)
            .to("counts");

        var streams = new KafkaStreams(builder.build(), settings);
        streams.start();
        return streams;
    }
}
