package io.quorate.client;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;

/** A command or query. With a routing key, it goes to the range that owns the key, and follows the key if it moves. */
abstract class RoutedOperation<T> extends Operation<T> {
    /** After this many refusals, an operation fetches the map instead of following a long chain of redirects. */
    private static final int REFUSALS_PER_FETCH = 3;

    /** A listing in flight, and the operations that wait for it. Others keep using the old map. */
    record Fetch(RangeListing listing, List<RoutedOperation<?>> waiting) {}

    /** Null for none. */
    final RoutingKey routingKey;

    /** The name that the application gave, whereas {@link #group} is the range that the operation is trying. */
    private final String name;

    private Fetch awaited;
    private int refusals;

    RoutedOperation(Cluster cluster, String name, RoutingKey routingKey, Duration timeout) {
        super(cluster, name, timeout);
        this.name = name;
        this.routingKey = routingKey;
    }

    /** Returns the group or range at which an operation would start now, or null if that requires fetching the map. */
    static String owner(Cluster cluster, String name, RoutingKey routingKey) {
        if (routingKey == null || RangeMap.isRange(name) || cluster.endUser) {
            return name;
        }
        RangeMap map = cluster.rangeMaps.get(name);
        return map == null ? null : map.owner(routingKey);
    }

    /** Whether the key has moved, its range was deleted, or the group has become sharded. */
    static boolean misrouted(RuntimeException error) {
        return hasReason(error, "WRONG_RANGE", "GROUP_NOT_FOUND", "KEY_REQUIRED", "RANGE_REQUIRED");
    }

    /** Starts in the range that {@link #group} names. */
    void beginInRange() {
        attempt();
    }

    /** Whether a refusal proves that the range applied none of the attempts. */
    boolean settles(RuntimeException refusal) {
        return false;
    }

    /** Whether another range may get the request although this one may have applied it. */
    boolean repeatableElsewhere() {
        return true;
    }

    final int keyBytes() {
        return routingKey == null ? 0 : routingKey.bytes().size();
    }

    @Override
    final void begin() {
        String owner = owner(cluster, name, routingKey);
        if (owner == null) {
            fetchMap();
        } else {
            group = owner;
            beginInRange();
        }
    }

    @Override
    final void fail(RuntimeException error) {
        // The node routes an end user's requests, so no other error can come from a stale map.
        boolean misrouted = routingKey != null
                && !RangeMap.isRange(name)
                && (cluster.endUser ? hasReason(error, "WRONG_RANGE") : misrouted(error));
        boolean mayBeApplied = ambiguous() && !settles(error);
        if (!misrouted || mayBeApplied && !repeatableElsewhere() || remainingNanos() <= RETRY_MIN_NANOS) {
            super.fail(error);
            return;
        }
        if (cluster.endUser) {
            reset(error, mayBeApplied);
            after(Backoff.movingNanos(), this::begin);
            return;
        }
        RangeMap map = cluster.rangeMaps.get(name).redirected(routingKey, group, ((QuorateException) error).metadata());
        cluster.rangeMaps.put(name, map);
        boolean stale =
                ++refusals % REFUSALS_PER_FETCH == 0 || map.owner(routingKey).equals(group);
        reset(error, mayBeApplied);
        after(refusals < REFUSALS_PER_FETCH ? 0 : Backoff.movingNanos(), stale ? this::fetchMap : this::begin);
    }

    @Override
    RuntimeException deadlineError() {
        return awaited == null ? super.deadlineError() : awaited.listing.deadlineError();
    }

    @Override
    void release() {
        awaited = null;
    }

    private void fetchMap() {
        awaitDeadline();
        Fetch fetch = cluster.rangeFetches.computeIfAbsent(
                name, absent -> new Fetch(new RangeListing(cluster, name, timeout), new ArrayList<>()));
        awaited = fetch;
        fetch.waiting.add(this);
        if (fetch.waiting.size() == 1) {
            fetch.listing.start((map, error) -> {
                cluster.rangeFetches.remove(name);
                fetch.waiting.forEach(operation -> operation.fetched(error));
            });
        }
    }

    private void fetched(RuntimeException error) {
        if (awaited == null) {
            return;
        }
        // An operation with a later deadline is not bound by that of the one that started the fetch.
        boolean hasMoreTime = awaited.listing.remainingNanos() <= 0 && remainingNanos() > RETRY_MIN_NANOS;
        transientFailure = awaited.listing.transientFailure && !hasMoreTime;
        awaited = null;
        if (error == null || cluster.detectUser(error)) {
            begin();
        } else if (hasMoreTime && !cluster.closed) {
            fetchMap();
        } else {
            super.fail(error);
        }
    }
}
