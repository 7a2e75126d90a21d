import java.util.List;
import java.util.regex.Pattern;
import java.util.stream.IntStream;
import org.apache.kafka.common.protocol.ApiKeys;

/** The API that the title of a conversation names, and the versions in which it is played. Without an API, it is played once. */
record Subject(ApiKeys api, List<Integer> versions) {
    private static final Pattern TITLE = Pattern.compile("([A-Z]\\w+)(?: ([\\d+-]+))?: .*");

    static Subject of(Script.Block conversation) {
        var title = TITLE.matcher(conversation.text);
        if (!title.matches()) {
            return new Subject(null, List.of(0));
        }
        ApiKeys api = Schema.api(title.group(1));
        String range = title.group(2) == null ? "0+" : title.group(2);
        var stable = IntStream.rangeClosed(api.oldestVersion(), api.latestVersion(false));
        return new Subject(api, stable.filter(version -> Schema.contains(range, version)).boxed().toList());
    }

    /** Returns true if the step is a request or a late response in the version that is played. */
    boolean varies(Script.Block step) {
        return api != null && (step.text.startsWith(api.name + " {") || step.text.equals("await"));
    }
}
