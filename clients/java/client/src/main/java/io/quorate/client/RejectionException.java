package io.quorate.client;

import com.google.protobuf.ByteString;

/** The plugin rejected a command or query. The state is unchanged. */
public class RejectionException extends RuntimeException {
    private static final long serialVersionUID = 1;
    private static final int MESSAGE_BYTES_MAX = 200;

    private final ByteString payload;
    private final long index;
    private final boolean repeated;

    RejectionException(ByteString payload, long index, boolean repeated) {
        super(payload.substring(0, Math.min(payload.size(), MESSAGE_BYTES_MAX)).toStringUtf8());
        this.payload = payload;
        this.index = index;
        this.repeated = repeated;
    }

    /** Copies a rejection, for a subclass that decodes its payload. */
    protected RejectionException(RejectionException other) {
        this(other.payload, other.index, other.repeated);
    }

    /** Returns the plugin-defined rejection. */
    public ByteString payload() {
        return payload;
    }

    /** Returns the log index of the command, or the index of the state that the query read. */
    public long index() {
        return index;
    }

    /** Returns whether this is the stored outcome of an earlier attempt. */
    public boolean repeated() {
        return repeated;
    }
}
