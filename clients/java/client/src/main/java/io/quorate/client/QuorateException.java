package io.quorate.client;

import java.util.HashMap;
import java.util.Map;

/**
 * An error from Quorate or from this client. A command that fails with it was not applied and will not be. A management
 * call may have taken effect, and is safe to repeat.
 */
public final class QuorateException extends RuntimeException {
    private static final long serialVersionUID = 1;

    private final String reason;
    private final HashMap<String, String> metadata;

    QuorateException(String reason, String message, Map<String, String> metadata) {
        super(reason + ": " + message);
        this.reason = reason;
        this.metadata = new HashMap<>(metadata);
    }

    QuorateException(String reason, String message, String cause, String remedy) {
        this(reason, message, Map.of("cause", cause, "cure", remedy));
    }

    /** Returns the stable error code, such as {@code NO_QUORUM}. */
    public String reason() {
        return reason;
    }

    /** Returns a description of the typical cause. */
    public String likelyCause() {
        return metadata.getOrDefault("cause", "");
    }

    /** Returns the suggested remedy. */
    public String remedy() {
        return metadata.getOrDefault("cure", "");
    }

    /** Returns the error's details, whose keys depend on the reason. */
    public Map<String, String> metadata() {
        return Map.copyOf(metadata);
    }

    @Override
    public String getMessage() {
        return super.getMessage() + " (cause: " + likelyCause() + "; remedy: " + remedy() + ")";
    }
}
