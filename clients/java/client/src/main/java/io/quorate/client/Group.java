package io.quorate.client;

import com.google.protobuf.ByteString;
import io.grpc.MethodDescriptor;
import io.quorate.v1.AcknowledgeRequest;
import io.quorate.v1.ConsumersGrpc;
import io.quorate.v1.CreateConsumerRequest;
import io.quorate.v1.CreateConsumerResponse;
import io.quorate.v1.DeleteConsumerRequest;
import io.quorate.v1.DeleteConsumerResponse;
import io.quorate.v1.ListConsumersRequest;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.function.Function;

/**
 * A thread-safe handle to a replicated state machine. No method blocks. Every future can fail with
 * {@link QuorateException}, and text is encoded as UTF-8.
 */
public final class Group {
    private final Cluster cluster;
    private final String name;

    Group(Cluster cluster, String name) {
        this.cluster = cluster;
        this.name = Objects.requireNonNull(name, "name");
    }

    /** Returns the name, as {@code tenant/name}. */
    public String name() {
        return name;
    }

    /** Submits a text command exactly once. See {@link #submit(ByteString, SubmitOptions)}. */
    public CompletableFuture<Reply> submit(String command) {
        return submit(command, SubmitOptions.exactlyOnce());
    }

    /** Submits a text command. See {@link #submit(ByteString, SubmitOptions)}. */
    public CompletableFuture<Reply> submit(String command, SubmitOptions options) {
        return submit(ByteString.copyFromUtf8(command), options);
    }

    /** Submits a command exactly once. See {@link #submit(ByteString, SubmitOptions)}. */
    public CompletableFuture<Reply> submit(ByteString command) {
        return submit(command, SubmitOptions.exactlyOnce());
    }

    /**
     * Submits a command, and retries until the timeout where that is safe. Concurrent commands may be applied in any
     * order.
     *
     * <p>The future fails with {@link RejectionException}, {@link TrapException} or {@link QuorateException} if the
     * state is unchanged, and with {@link UnknownOutcomeException} if it may have changed. Cancelling it stops the
     * retries, but the command may still be applied.
     */
    public CompletableFuture<Reply> submit(ByteString command, SubmitOptions options) {
        return new Command(cluster, name, command, options).launch();
    }

    /** Runs a linearizable text query. See {@link #query(ByteString, QueryOptions)}. */
    public CompletableFuture<QueryReply> query(String query) {
        return query(query, QueryOptions.linearizable());
    }

    /** Runs a text query. See {@link #query(ByteString, QueryOptions)}. */
    public CompletableFuture<QueryReply> query(String query, QueryOptions options) {
        return query(ByteString.copyFromUtf8(query), options);
    }

    /** Runs a linearizable query. See {@link #query(ByteString, QueryOptions)}. */
    public CompletableFuture<QueryReply> query(ByteString query) {
        return query(query, QueryOptions.linearizable());
    }

    /** Runs a read-only query. The future can also fail with {@link RejectionException} or {@link TrapException}. */
    public CompletableFuture<QueryReply> query(ByteString query, QueryOptions options) {
        return new Query(cluster, name, query, options).launch();
    }

    /** Watches all future events. See {@link #watch(WatchOptions)}. */
    public CompletableFuture<Watch> watch() {
        return watch(WatchOptions.fromNow());
    }

    /**
     * Opens a watch, and completes once a node has started it. If the group retains events, the watch delivers each
     * one once or fails. Otherwise, it reports lost events as a {@link WatchItem.Gap}.
     */
    public CompletableFuture<Watch> watch(WatchOptions options) {
        return new Subscription(cluster, name, options, null).launch();
    }

    /** Follows a text query. See {@link #follow(ByteString, String...)}. */
    public CompletableFuture<Watch> follow(String query, String... topics) {
        return follow(ByteString.copyFromUtf8(query), topics);
    }

    /**
     * Delivers the reply to a linearizable query as a {@link WatchItem.Snapshot}, and then every later event with one
     * of the topics, or with any topic if there is none. If events are lost, a new snapshot takes their place. A
     * failure of the query is reported by {@link Watch#next()}.
     */
    public CompletableFuture<Watch> follow(ByteString query, String... topics) {
        WatchOptions options = WatchOptions.fromNow().withTopics(topics);
        return new Subscription(cluster, name, options, Objects.requireNonNull(query, "query")).launch();
    }

    /**
     * Creates a consumer that starts after the newest event. The group must retain events, and keeps each one until
     * the consumer acknowledges it. The result is false if the consumer existed, even from a retry of this call.
     */
    public CompletableFuture<Boolean> createConsumer(String consumer) {
        return create(consumer, false);
    }

    /** Like {@link #createConsumer}, but starts with the oldest retained event. */
    public CompletableFuture<Boolean> createConsumerFromOldest(String consumer) {
        return create(consumer, true);
    }

    /** Lists the consumers, sorted by name. */
    public CompletableFuture<List<ConsumerInfo>> listConsumers() {
        var request = ListConsumersRequest.newBuilder().setGroup(name);
        return call(
                ConsumersGrpc.getListMethod(),
                request.build(),
                response -> response.getConsumersList().stream()
                        .map(ConsumerInfo::of)
                        .toList());
    }

    /** Acknowledges all events up to and including the cursor. A consumer never moves backward. */
    public CompletableFuture<Void> acknowledge(String consumer, String cursor) {
        var request =
                AcknowledgeRequest.newBuilder().setGroup(name).setName(consumer).setCursor(cursor);
        return call(ConsumersGrpc.getAcknowledgeMethod(), request.build(), response -> null);
    }

    /** Deletes a consumer. The result is false if it did not exist, or if an earlier attempt deleted it. */
    public CompletableFuture<Boolean> deleteConsumer(String consumer) {
        var request = DeleteConsumerRequest.newBuilder().setGroup(name).setName(consumer);
        return call(ConsumersGrpc.getDeleteMethod(), request.build(), DeleteConsumerResponse::getDeleted);
    }

    private CompletableFuture<Boolean> create(String consumer, boolean fromOldest) {
        var request = CreateConsumerRequest.newBuilder()
                .setGroup(name)
                .setName(consumer)
                .setFromOldest(fromOldest);
        return call(ConsumersGrpc.getCreateMethod(), request.build(), CreateConsumerResponse::getCreated);
    }

    private <Q, R, T> CompletableFuture<T> call(MethodDescriptor<Q, R> method, Q request, Function<R, T> convert) {
        return new ManagementCall<>(cluster, name, null, method, List.of(request), convert).launch();
    }
}
