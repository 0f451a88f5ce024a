package io.quorate.client.typed;

import com.google.protobuf.ByteString;

/** A payload does not fit its generated type. A command whose future fails with this exception was applied. */
public final class DecodeException extends RuntimeException {
    private static final long serialVersionUID = 1;

    private final ByteString payload;

    DecodeException(String what, String problem, ByteString payload) {
        super("cannot decode " + what + ": " + problem
                + " (remedy: regenerate the client from the plugin that the group runs)");
        this.payload = payload;
    }

    /** Returns the bytes that the plugin sent. */
    public ByteString payload() {
        return payload;
    }
}
