package io.quorate.client.kv;

import io.quorate.client.UnknownOutcomeException;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;

/**
 * A write of a list failed, possibly after some items were applied. The cause is an {@link UnknownOutcomeException} if
 * any other item may have been applied too.
 */
public final class PartialWriteException extends RuntimeException {
    private static final long serialVersionUID = 1;

    private final ArrayList<Boolean> applied;

    PartialWriteException(List<Boolean> applied, Throwable cause) {
        super(
                Collections.frequency(applied, true) + " of " + applied.size() + " writes are known to be applied",
                cause);
        this.applied = new ArrayList<>(applied);
    }

    /** Returns for each item whether it is known to be applied. */
    public List<Boolean> applied() {
        return List.copyOf(applied);
    }
}
