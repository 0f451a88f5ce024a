package io.quorate.client;

import io.quorate.v1.Consistency;
import java.time.Duration;

/** The immutable options of a query. Invalid values throw {@link QuorateException}. */
public final class QueryOptions {
    final Consistency consistency;
    final long stalenessMillis;
    final Duration timeout;
    final String traceparent;

    private QueryOptions(Consistency consistency, long stalenessMillis, Duration timeout, String traceparent) {
        this.consistency = consistency;
        this.stalenessMillis = stalenessMillis;
        this.timeout = timeout;
        this.traceparent = traceparent;
    }

    /** Sees every command that was acknowledged before the query was sent. Needs a quorum. This is the default. */
    public static QueryOptions linearizable() {
        return new QueryOptions(Consistency.CONSISTENCY_LINEARIZABLE, 0, null, "");
    }

    /** Lets a leader with a lease respond alone. Linearizable while clock drift stays within the lease margin. */
    public static QueryOptions lease() {
        return new QueryOptions(Consistency.CONSISTENCY_LEASE, 0, null, "");
    }

    /** Sees every command that was acknowledged at least {@code maxStaleness} ago, which is at most one hour. */
    public static QueryOptions bounded(Duration maxStaleness) {
        long millis = Arguments.duration("staleness", maxStaleness).toMillis();
        return new QueryOptions(Consistency.CONSISTENCY_BOUNDED, millis, null, "");
    }

    /** Reads one replica's state, however stale. Works without a quorum. */
    public static QueryOptions local() {
        return new QueryOptions(Consistency.CONSISTENCY_LOCAL, 0, null, "");
    }

    /** Overrides the client's time limit, which includes all retries. */
    public QueryOptions withTimeout(Duration limit) {
        return new QueryOptions(consistency, stalenessMillis, Arguments.duration("timeout", limit), traceparent);
    }

    /** Makes the query part of the trace with this W3C {@code traceparent} header. */
    public QueryOptions withTraceparent(String header) {
        return new QueryOptions(consistency, stalenessMillis, timeout, Arguments.printable("traceparent", header));
    }
}
