package io.quorate.client;

import com.google.protobuf.ByteString;
import io.quorate.v1.BatchRequest;
import io.quorate.v1.BatchedAnswer;
import io.quorate.v1.BatchedQuery;
import io.quorate.v1.CommandsGrpc;
import io.quorate.v1.Outcome;
import io.quorate.v1.QueryRequest;
import io.quorate.v1.QueryResponse;
import java.util.List;
import java.util.Objects;

/** A query, which is always safe to repeat. */
final class Query extends RoutedOperation<QueryReply> implements BatchStream.Request {
    private final ByteString payload;
    private final QueryOptions options;
    private long routedTo;

    Query(Cluster cluster, String group, RoutingKey routingKey, ByteString payload, QueryOptions options) {
        super(cluster, group, routingKey, options.timeout);
        this.payload = Objects.requireNonNull(payload, "query");
        this.options = options;
    }

    @Override
    void send(Attempt attempt) {
        if (attempt.connection.batches(bytes())) {
            attempt.connection.stream().add(this, attempt);
            return;
        }
        var request = QueryRequest.newBuilder()
                .setGroup(group)
                .setRequest(payload)
                .setConsistency(options.consistency)
                .setMaxStalenessMs(options.stalenessMillis);
        if (routingKey != null) {
            request.setRoute(routingKey.toMessage());
        }
        attempt.call(CommandsGrpc.getQueryMethod(), List.of(request.build()), options.traceparent, this::queried);
    }

    @Override
    public int bytes() {
        return payload.size() + keyBytes() + group.length() + options.traceparent.length();
    }

    @Override
    public void addTo(BatchRequest.Builder message, long sequence, int alias) {
        var query = BatchedQuery.newBuilder()
                .setSequence(sequence)
                .setGroup(alias)
                .setRequest(payload)
                .setConsistency(options.consistency)
                .setMaxStalenessMs(options.stalenessMillis)
                .setTimeoutMs(remainingMillis())
                .setTraceparent(options.traceparent);
        if (routingKey != null) {
            query.setRoute(routingKey.toMessage());
        }
        message.addQueries(query);
    }

    @Override
    public void answered(Attempt attempt, BatchedAnswer answer) {
        queried(answer.getQueried());
    }

    /** Returns the ID of the range that answered, or 0 if the group is not sharded. */
    long range() {
        return RangeMap.isRange(group) ? Long.parseUnsignedLong(group.substring(group.indexOf(':') + 1)) : routedTo;
    }

    private void queried(QueryResponse response) {
        routedTo = response.getRange();
        Outcome outcome = response.getOutcome();
        conclude(outcome, new QueryReply(outcome.getReply(), response.getApplied()), response.getApplied(), false);
    }
}
