package io.quorate.client;

/**
 * A command may have been applied, or may be applied later or never. Submitting it again can apply it twice, unless
 * both submissions have the same idempotency key. The cause is the error that ended the retries.
 */
public final class UnknownOutcomeException extends RuntimeException {
    private static final long serialVersionUID = 1;

    UnknownOutcomeException(RuntimeException last) {
        super("the request may have taken effect; check the state before you repeat it", last);
    }
}
