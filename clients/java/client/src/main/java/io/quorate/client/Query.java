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
final class Query extends Operation<QueryReply> implements BatchStream.Request {
    private final ByteString payload;
    private final QueryOptions options;

    Query(Cluster cluster, String group, ByteString payload, QueryOptions options) {
        super(cluster, group, options.timeout);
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
        attempt.call(CommandsGrpc.getQueryMethod(), List.of(request.build()), options.traceparent, this::queried);
    }

    @Override
    public int bytes() {
        return payload.size() + group.length() + options.traceparent.length();
    }

    @Override
    public void addTo(BatchRequest.Builder message, long sequence, int alias) {
        message.addQueries(BatchedQuery.newBuilder()
                .setSequence(sequence)
                .setGroup(alias)
                .setRequest(payload)
                .setConsistency(options.consistency)
                .setMaxStalenessMs(options.stalenessMillis)
                .setTimeoutMs(remainingMillis())
                .setTraceparent(options.traceparent));
    }

    @Override
    public void answered(Attempt attempt, BatchedAnswer answer) {
        queried(answer.getQueried());
    }

    private void queried(QueryResponse response) {
        Outcome outcome = response.getOutcome();
        conclude(outcome, new QueryReply(outcome.getReply(), response.getApplied()), response.getApplied(), false);
    }
}
