import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.stream.Stream;

/** A file of conversations: its lines as a tree, and the same file with new answers. README.md has the format. */
final class Script {
    private static final Set<String> OPTIONS = Set.of(
        "claim", "defaults", "differs", "from", "ignore", "later", "mask", "node", "retry", "unanswered", "unordered", "until");

    /** An indented line, which applies to the block above it. */
    record Option(String place, String name, String value) {}

    /** The whole file, a conversation in it, or a step of a conversation. */
    static final class Block {
        final String place;
        final char mark;
        final List<Block> children = new ArrayList<>();
        String text;
        List<String> answer = new ArrayList<>();
        private final Block parent;
        private final List<Option> options = new ArrayList<>();
        /** The index of the line before which the answer stands. */
        private int end;

        private Block(Block parent, String place, char mark, String text) {
            this.parent = parent;
            this.place = place;
            this.mark = mark;
            this.text = text;
            if (parent != null) {
                parent.children.add(this);
            }
        }

        /** The options with this name: the block's own first, then those of the blocks around it. */
        Stream<Option> options(String name) {
            Stream<Option> own = options.stream().filter(option -> option.name.equals(name));
            return parent == null ? own : Stream.concat(own, parent.options(name));
        }

        Optional<String> option(String name) {
            return options(name).map(Option::value).findFirst();
        }

        boolean has(String name) {
            return option(name).isPresent();
        }

        List<String> words(String name) {
            return options(name).flatMap(option -> Stream.of(option.value.split(" "))).toList();
        }
    }

    private final Path path;
    private final Block file = new Block(null, "", ' ', "");
    /** All lines but the answers. */
    private final List<String> lines = new ArrayList<>();

    Script(Path path) throws IOException {
        this.path = path;
        Block block = file;
        int number = 0;
        for (String line : Files.readAllLines(path)) {
            number++;
            if (line.startsWith("< ")) {
                block.answer.add(line.substring(2));
                continue;
            }
            lines.add(line);
            if (!line.isBlank() && !line.startsWith("#")) {
                block = parse(block, path + ":" + number, line);
                block.end = lines.size();
            }
        }
    }

    /** Adds a line that follows {@code block}, and returns the block that it belongs to. */
    private Block parse(Block block, String place, String line) {
        String[] words = line.strip().split(" ", 2);
        if (line.startsWith("= ")) {
            return new Block(file, place, '=', words[1]);
        } else if (line.matches("[>+$] .+") && block != file) {
            return new Block(block.mark == '=' ? block : block.parent, place, line.charAt(0), words[1]);
        } else if (line.startsWith("    ")) {
            block.text += " " + line.strip();
        } else if (line.startsWith("  ") && OPTIONS.contains(words[0])) {
            block.options.add(new Option(place, words[0], words.length > 1 ? words[1] : ""));
        } else {
            throw new IllegalArgumentException(place + ": neither a conversation, a step nor an option: " + line);
        }
        return block;
    }

    List<Block> conversations() {
        return file.children;
    }

    /** Writes the file with the answers that its steps have now. */
    void write() throws IOException {
        List<String> text = new ArrayList<>(lines);
        for (Block conversation : conversations()) {
            for (Block step : conversation.children) {
                int added = text.size() - lines.size();
                text.addAll(step.end + added, step.answer.stream().map(line -> "< " + line).toList());
            }
        }
        Files.write(path, text);
    }
}
