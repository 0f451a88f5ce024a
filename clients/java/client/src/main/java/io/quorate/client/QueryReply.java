package io.quorate.client;

import com.google.protobuf.ByteString;

/**
 * The plugin's reply to a query.
 *
 * @param payload the plugin-defined reply
 * @param index the applied index of the state that the query read
 */
public record QueryReply(ByteString payload, long index) {
    /** Returns the payload, decoded as UTF-8. */
    public String text() {
        return payload.toStringUtf8();
    }
}
