package io.quorate.client.kv;

import com.google.protobuf.ByteString;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.List;
import java.util.NoSuchElementException;
import java.util.Optional;

/** The text protocol of the included plugins, as described in {@code plugins/kv/README.md}. */
final class Words {
    private static final ByteString MORE = of("# more: ");

    private Words() {}

    static ByteString of(String text) {
        return ByteString.copyFromUtf8(text);
    }

    static ByteString of(long number) {
        return of(Long.toString(number));
    }

    static ByteString of(Duration duration) {
        return of(duration.toMillis());
    }

    /** Encodes a command or query. */
    static ByteString line(String verb, ByteString... arguments) {
        var line = ByteString.newOutput();
        for (ByteString argument : arguments) {
            byte[] bytes = argument.toByteArray();
            line.write(' ');
            line.write('"');
            int written = 0;
            for (int i = 0; i < bytes.length; i++) {
                if (bytes[i] == '"' || bytes[i] == '\\') {
                    line.write(bytes, written, i - written);
                    line.write('\\');
                    written = i;
                }
            }
            line.write(bytes, written, bytes.length - written);
            line.write('"');
        }
        return of(verb).concat(line.toByteString());
    }

    /** Encodes {@code VERB COMMAND ; COMMAND ...}. */
    static ByteString batch(String verb, List<ByteString> commands) {
        List<ByteString> pieces = new ArrayList<>();
        for (ByteString command : commands) {
            pieces.add(of(pieces.isEmpty() ? verb + " " : " ; "));
            pieces.add(command);
        }
        return ByteString.copyFrom(pieces);
    }

    /** Splits a reply into lines. An empty reply is one empty line. */
    static List<ByteString> lines(ByteString reply) {
        List<ByteString> lines = new ArrayList<>();
        int start = 0;
        for (int i = 0; i <= reply.size(); i++) {
            if (i == reply.size() || reply.byteAt(i) == '\n') {
                lines.add(reply.substring(start, i));
                start = i + 1;
            }
        }
        return lines;
    }

    /** Decodes a line of {@code count} words. */
    static List<ByteString> exactly(int count, ByteString line) {
        List<ByteString> words = new ArrayList<>();
        try {
            for (var bytes = line.iterator(); bytes.hasNext(); ) {
                words.add(word(bytes));
            }
        } catch (NoSuchElementException | NumberFormatException e) {
            throw malformed();
        }
        if (words.size() != count) {
            throw malformed();
        }
        return words;
    }

    /** Decodes a line that has one word, or is empty. */
    static Optional<ByteString> optional(ByteString line) {
        return line.isEmpty() ? Optional.empty() : Optional.of(exactly(1, line).get(0));
    }

    /** Decodes the key of a line {@code # more: KEY}. The result is empty for any other line. */
    static Optional<ByteString> continuation(ByteString line) {
        return line.startsWith(MORE) ? optional(line.substring(MORE.size())) : Optional.empty();
    }

    static long number(ByteString word) {
        return Long.parseUnsignedLong(word.toStringUtf8());
    }

    static Instant time(ByteString word) {
        return Instant.ofEpochMilli(number(word));
    }

    static boolean truth(ByteString word) {
        return switch (word.toStringUtf8()) {
            case "true" -> true;
            case "false" -> false;
            default -> throw malformed();
        };
    }

    static IllegalStateException malformed() {
        return new IllegalStateException("the reply is malformed; check the plugin with `quorate group describe`");
    }

    /** Consumes a word and the space after it. */
    private static ByteString word(ByteString.ByteIterator bytes) {
        var word = ByteString.newOutput();
        boolean quoted = false;
        while (quoted || bytes.hasNext()) {
            byte next = bytes.nextByte();
            if (next == '"') {
                quoted = !quoted;
            } else if (next == ' ' && !quoted) {
                break;
            } else {
                word.write(quoted && next == '\\' ? unescape(bytes) : next);
            }
        }
        return word.toByteString();
    }

    private static int unescape(ByteString.ByteIterator bytes) {
        byte letter = bytes.nextByte();
        return switch (letter) {
            case 'n' -> '\n';
            case 'r' -> '\r';
            case 't' -> '\t';
            case 'x' -> HexFormat.fromHexDigit(bytes.nextByte()) << 4 | HexFormat.fromHexDigit(bytes.nextByte());
            default -> letter;
        };
    }
}
