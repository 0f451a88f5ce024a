package io.quorate.client;

import io.quorate.v1.TrapKind;
import io.quorate.v1.Trapped;

/** The plugin crashed or exceeded a limit. The state is unchanged. */
public final class TrapException extends RuntimeException {
    private static final long serialVersionUID = 1;

    private final TrapKind kind;
    private final long index;

    TrapException(Trapped trap, long index) {
        super(trap.getKind() + ": " + trap.getMessage());
        this.kind = trap.getKind();
        this.index = index;
    }

    /** Returns the cause of the trap. */
    public TrapKind kind() {
        return kind;
    }

    /** Returns the log index of the command, or the index of the state that the query read. */
    public long index() {
        return index;
    }
}
