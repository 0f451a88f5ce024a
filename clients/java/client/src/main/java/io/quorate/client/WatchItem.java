package io.quorate.client;

import com.google.protobuf.ByteString;
import java.util.Optional;

/** An item of a {@link Watch}. Cursors are opaque: store them and pass them back, but never parse or compare them. */
public sealed interface WatchItem {
    /**
     * An event that the command at {@code position} emitted. Use {@code cursor} to resume or to acknowledge. In a
     * sharded group, {@code range} is the ID of the range to whose log the position refers; otherwise, it is 0.
     *
     * <p>{@code id} is the same in every delivery, so it suits as an idempotency key. From a node before 0.4.0, only
     * the retained events of an unsharded group have one. {@code key} is the command's routing key, if it is known.
     */
    record Event(
            String topic,
            ByteString payload,
            Position position,
            String cursor,
            long range,
            String id,
            Optional<ByteString> key)
            implements WatchItem {
        /** Creates an event with an empty ID and no routing key. */
        public Event(String topic, ByteString payload, Position position, String cursor, long range) {
            this(topic, payload, position, cursor, range, "", Optional.empty());
        }

        /** Returns the payload, decoded as UTF-8. */
        public String text() {
            return payload.toStringUtf8();
        }
    }

    /** At least {@code count} events were skipped; 0 if the number is unknown. Occurs only without retention. */
    record Gap(long count) implements WatchItem {}

    /** All matching events up to {@code cursor} were delivered. See {@link WatchOptions#withProgress()}. */
    record Progress(String cursor) implements WatchItem {}

    /** The state of a followed group, which replaces everything that was delivered before. */
    record Snapshot(QueryReply reply) implements WatchItem {}

    /** The watch or its client was closed. */
    record End() implements WatchItem {}
}
