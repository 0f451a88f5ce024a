package io.quorate.client;

import java.time.Duration;

/** The immutable options of a command. Invalid values throw {@link QuorateException}. */
public final class SubmitOptions {
    private static final SubmitOptions EXACTLY_ONCE = new SubmitOptions(true, "", null, "");

    final boolean session;
    final String key;
    final Duration timeout;
    final String traceparent;

    private SubmitOptions(boolean session, String key, Duration timeout, String traceparent) {
        this.session = session;
        this.key = key;
        this.timeout = timeout;
        this.traceparent = traceparent;
    }

    /** Deduplicates the client's retries in a session, which opens with the first command. This is the default. */
    public static SubmitOptions exactlyOnce() {
        return EXACTLY_ONCE;
    }

    /** Uses no session. The command is not retried after a lost response, and its outcome is then unknown. */
    public static SubmitOptions atMostOnce() {
        return new SubmitOptions(false, "", null, "");
    }

    /**
     * Deduplicates by a key of 1 to 255 printable ASCII characters instead of a session. For the group's
     * {@code idempotency_retention_ms}, any client that submits the same key and command gets the first outcome.
     * An end user's keys are their own, and last for {@code user_idempotency_retention_ms}.
     */
    public static SubmitOptions idempotencyKey(String key) {
        return new SubmitOptions(false, Arguments.printable("idempotency key", key), null, "");
    }

    /** Overrides the client's time limit, which includes all retries. */
    public SubmitOptions withTimeout(Duration limit) {
        return new SubmitOptions(session, key, Arguments.duration("timeout", limit), traceparent);
    }

    /** Makes the command part of the trace with this W3C {@code traceparent} header. */
    public SubmitOptions withTraceparent(String header) {
        return new SubmitOptions(session, key, timeout, Arguments.printable("traceparent", header));
    }
}
