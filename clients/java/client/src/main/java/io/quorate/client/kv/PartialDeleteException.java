package io.quorate.client.kv;

import com.google.protobuf.ByteString;

/** A range deletion failed, possibly after it had deleted its lower keys. */
public final class PartialDeleteException extends RuntimeException {
    private static final long serialVersionUID = 1;

    private final ByteString resumeAt;

    PartialDeleteException(ByteString resumeAt, Throwable cause) {
        super("the deletion stopped at \"" + resumeAt.toStringUtf8() + "\"", cause);
        this.resumeAt = resumeAt;
    }

    /** Returns the key below which the interval is deleted. Pass it as the start to resume. */
    public ByteString resumeAt() {
        return resumeAt;
    }
}
