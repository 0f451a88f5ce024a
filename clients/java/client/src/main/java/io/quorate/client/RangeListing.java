package io.quorate.client;

import io.grpc.Status;
import io.quorate.v1.GroupsGrpc;
import io.quorate.v1.ListRangesRequest;
import io.quorate.v1.ListRangesResponse;
import java.time.Duration;
import java.util.List;

/** Fetches and caches a group's range map. Only a finalized cluster returns one, so no node can ignore routing keys. */
final class RangeListing extends Operation<RangeMap> {
    private static final int PAGE_RANGES = 1000;

    RangeListing(Cluster cluster, String group, Duration timeout) {
        super(cluster, group, timeout);
    }

    @Override
    void begin() {
        if (RangeMap.isRange(group)) {
            finish(RangeMap.unsharded(group), null);
        } else {
            attempt();
        }
    }

    @Override
    void send(Attempt attempt) {
        fetch(attempt, ListRangesResponse.getDefaultInstance());
    }

    @Override
    void fail(RuntimeException error) {
        boolean missing = Status.fromThrowable(error).getCode() == Status.Code.UNIMPLEMENTED;
        super.fail(missing ? Failure.unsupported("the node does not support sharded groups") : error);
    }

    /** Appends the next page to {@code earlier}, or starts over if the map has changed in between. */
    private void fetch(Attempt attempt, ListRangesResponse earlier) {
        String token = earlier.getNextPageToken();
        var request = ListRangesRequest.newBuilder()
                .setName(group)
                .setPageSize(PAGE_RANGES)
                .setPageToken(token);
        attempt.call(GroupsGrpc.getRangesMethod(), List.of(request.build()), "", page -> {
            var listed =
                    earlier.toBuilder().clearNextPageToken().mergeFrom(page).build();
            if (!token.isEmpty() && page.getMapVersion() != earlier.getMapVersion()) {
                send(attempt);
            } else if (!page.getNextPageToken().isEmpty()) {
                fetch(attempt, listed);
            } else {
                complete(RangeMap.of(group, listed).orElse(null));
            }
        });
    }

    private void complete(RangeMap map) {
        if (map == null) {
            fail(Failure.unexpected("the node returned a range map that this client cannot use"));
        } else {
            cluster.rangeMaps.put(group, map);
            finish(map, null);
        }
    }
}
