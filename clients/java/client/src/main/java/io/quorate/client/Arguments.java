package io.quorate.client;

import java.net.URI;
import java.net.URISyntaxException;
import java.time.Duration;
import java.util.Optional;
import java.util.regex.Pattern;

/** Validates what the application passes in. */
final class Arguments {
    private static final Duration DURATION_MAX = Duration.ofDays(24);
    private static final Duration DURATION_MIN = Duration.ofMillis(1);
    private static final int PORT_MAX = 65_535;
    private static final Pattern PRINTABLE = Pattern.compile("[ -~]{1,255}");
    private static final Pattern TOKEN = Pattern.compile("[ -~]+");

    private Arguments() {}

    static QuorateException invalid(String message) {
        return new QuorateException(
                "INVALID_ARGUMENT", message, "an argument is not valid", "correct the argument named in the message");
    }

    static void require(boolean condition, String message) {
        if (!condition) {
            throw invalid(message);
        }
    }

    static Duration duration(String name, Duration value) {
        if (value.compareTo(DURATION_MIN) < 0 || value.compareTo(DURATION_MAX) > 0) {
            throw invalid("the " + name + " must be between 1 millisecond and 24 days");
        }
        return value;
    }

    /** The node limits the length, because a JWT can have several KiB. The message omits the secret. */
    static String token(String value) {
        if (value == null || !TOKEN.matcher(value).matches()) {
            throw invalid("the token must have one or more printable ASCII characters");
        }
        return value;
    }

    static String printable(String name, String value) {
        if (value == null || !PRINTABLE.matcher(value).matches()) {
            throw invalid("the " + name + " must have 1 to 255 printable ASCII characters");
        }
        return value;
    }

    /** Removes the byte-order marks and surrounding whitespace that editors add to files. */
    static String trim(String text) {
        return text.replace("\uFEFF", "").strip();
    }

    /** Returns the address as HOST:PORT, or nothing if it is malformed. */
    static Optional<String> address(String text) {
        String bare = trim(text).replaceAll("^http://|/$", "");
        try {
            // URI does not accept an underscore in a host name, but DNS and Docker Compose do.
            String checked = bare.replace('_', 'x');
            URI uri = new URI("//" + checked);
            boolean valid = checked.equals(uri.getHost() + ":" + uri.getPort())
                    && uri.getPort() > 0
                    && uri.getPort() <= PORT_MAX;
            return valid ? Optional.of(bare) : Optional.empty();
        } catch (URISyntaxException e) {
            return Optional.empty();
        }
    }
}
