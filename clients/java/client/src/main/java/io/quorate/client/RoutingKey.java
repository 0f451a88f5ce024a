package io.quorate.client;

import com.google.protobuf.ByteString;
import java.util.Objects;

/** A routing key. {@code before} selects the positions directly below it, or the last range if the key is empty. */
record RoutingKey(ByteString bytes, boolean before) {
    private static final int BYTES_MAX = 4096;

    RoutingKey {
        Objects.requireNonNull(bytes, "key");
        Arguments.require(bytes.size() <= BYTES_MAX, "a routing key must have at most " + BYTES_MAX + " bytes");
    }

    io.quorate.v1.Route toMessage() {
        return io.quorate.v1.Route.newBuilder().setKey(bytes).setBefore(before).build();
    }
}
