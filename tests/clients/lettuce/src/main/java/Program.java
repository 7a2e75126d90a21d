import io.lettuce.core.ClientOptions;
import io.lettuce.core.Consumer;
import io.lettuce.core.Limit;
import io.lettuce.core.Range;
import io.lettuce.core.RedisBusyException;
import io.lettuce.core.RedisClient;
import io.lettuce.core.StreamMessage;
import io.lettuce.core.XAutoClaimArgs;
import io.lettuce.core.XGroupCreateArgs;
import io.lettuce.core.XReadArgs;
import io.lettuce.core.XReadArgs.StreamOffset;
import io.lettuce.core.api.StatefulRedisConnection;
import io.lettuce.core.api.sync.RedisCommands;
import io.lettuce.core.codec.StringCodec;
import io.lettuce.core.output.ArrayOutput;
import io.lettuce.core.protocol.CommandType;
import io.lettuce.core.protocol.ProtocolVersion;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;

/** The flow of README.md on Lettuce. */
public final class Program {
    public static void main(String[] arguments) throws Exception {
        try (RedisClient client = RedisClient.create(arguments[0])) {
            client.setOptions(ClientOptions.builder().protocolVersion(ProtocolVersion.valueOf("RESP" + arguments[1])).build());
            try (var connection = client.connect()) {
                run(connection, arguments[2]);
            }
        }
    }

    private static void run(StatefulRedisConnection<String, String> connection, String stream) throws Exception {
        var redis = connection.sync();
        say("protocol", field(redis.dispatch(CommandType.HELLO, new ArrayOutput<>(StringCodec.UTF8)), "proto"));
        redis.xgroupCreate(StreamOffset.from(stream, "0"), "mail", XGroupCreateArgs.Builder.mkstream());
        try {
            redis.xgroupCreate(StreamOffset.from(stream, "0"), "mail");
        } catch (RedisBusyException error) {
            say("again", error.getMessage().split(" ")[0]);
        }
        read(redis, stream, 20);
        read(redis, stream, 50_000);

        say("added", redis.xadd(stream, Map.of("user", "bob")));
        var id = connection.async().xadd(stream, Map.of("user", "cy"));
        var length = connection.async().xlen(stream);
        say("pipeline", id.get(), length.get());
        redis.multi();
        redis.xadd(stream, Map.of("user", "di"));
        redis.xlen(stream);
        var results = redis.exec();
        say("multi", results.get(0), results.get(1));
        say("acknowledged", redis.xack(stream, "mail", read(redis, stream, 50_000)));
        var summary = redis.xpending(stream, "mail");
        say("pending", summary.getCount(), summary.getMessageIds().getLower().getValue());

        var claim = XAutoClaimArgs.Builder.xautoclaim(Consumer.from("mail", "second"), 0, "0-0");
        for (var entry : redis.xautoclaim(stream, claim).getMessages()) {
            say("claimed", entry.getId(), entry.getBody().get("user"));
        }
        for (var entry : redis.xpending(stream, "mail", Range.unbounded(), Limit.from(10))) {
            say("held", entry.getId(), entry.getConsumer(), entry.getRedeliveryCount());
        }
        for (var group : redis.xinfoGroups(stream)) {
            say("group", field(group, "name"), field(group, "last-delivered-id"), field(group, "lag"));
        }
        var info = redis.xinfoStream(stream);
        say("stream", field(info, "length"), field(info, "last-generated-id"));
    }

    @SuppressWarnings("unchecked") // Lettuce takes the streams as generic varargs.
    private static String[] read(RedisCommands<String, String> redis, String stream, long blockMs) {
        var options = XReadArgs.Builder.count(10).block(blockMs);
        var entries = redis.xreadgroup(Consumer.from("mail", "first"), options, StreamOffset.lastConsumed(stream));
        if (entries.isEmpty()) {
            say("nothing");
        }
        entries.forEach(entry -> say("read", entry.getId(), entry.getBody().get("user")));
        return entries.stream().map(StreamMessage::getId).toArray(String[]::new);
    }

    /** Finds a value in a list of names and values, which is how Lettuce returns a map. */
    private static Object field(Object pairs, String name) {
        List<?> list = (List<?>) pairs;
        return list.get(list.indexOf(name) + 1);
    }

    private static void say(Object... words) {
        System.out.println(Arrays.stream(words).map(String::valueOf).collect(Collectors.joining(" ")));
    }
}
