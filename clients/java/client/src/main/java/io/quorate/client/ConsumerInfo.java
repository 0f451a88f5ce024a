package io.quorate.client;

import java.time.Instant;
import java.util.Optional;

/**
 * A consumer and its backlog.
 *
 * @param name the consumer's name
 * @param cursor the cursor up to which events are acknowledged
 * @param pendingEvents the number of unacknowledged events
 * @param pendingBytes the storage that these events hold
 * @param oldestPending the time of the oldest unacknowledged event, if there is one
 */
public record ConsumerInfo(
        String name, String cursor, long pendingEvents, long pendingBytes, Optional<Instant> oldestPending) {
    static ConsumerInfo of(io.quorate.v1.Consumer consumer) {
        Optional<Instant> oldest = consumer.hasOldestPendingMs()
                ? Optional.of(Instant.ofEpochMilli(consumer.getOldestPendingMs()))
                : Optional.empty();
        return new ConsumerInfo(
                consumer.getName(),
                consumer.getCursor(),
                consumer.getPendingEvents(),
                consumer.getPendingBytes(),
                oldest);
    }
}
