package io.quorate.client;

import java.time.Instant;

/**
 * A command's position in its group's log, which is the same on every replica.
 *
 * @param index the index of the log entry
 * @param ordinal the zero-based position within the entry
 * @param time the time that the leader assigned, which never decreases along the log
 */
public record Position(long index, int ordinal, Instant time) {
    static Position of(io.quorate.v1.Position position) {
        return new Position(position.getIndex(), position.getOrdinal(), Instant.ofEpochMilli(position.getTimeMs()));
    }
}
