package io.quorate.client;

import com.google.protobuf.ByteString;

/**
 * The plugin's reply to an applied command.
 *
 * @param payload the plugin-defined reply
 * @param position where the command was applied
 * @param repeated whether this is the stored reply to an earlier attempt
 */
public record Reply(ByteString payload, Position position, boolean repeated) {
    /** Returns the payload, decoded as UTF-8. */
    public String text() {
        return payload.toStringUtf8();
    }
}
