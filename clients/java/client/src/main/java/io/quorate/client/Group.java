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
import io.quorate.v1.WatchRequest.StartCase;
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
    /** Null for none. */
    private final RoutingKey routingKey;

    Group(Cluster cluster, String name, RoutingKey routingKey) {
        this.cluster = cluster;
        this.name = Objects.requireNonNull(name, "name");
        this.routingKey = routingKey;
    }

    /** Returns the name, as {@code tenant/name}. */
    public String name() {
        return name;
    }

    /** Returns a handle with a text routing key. See {@link #forKey(ByteString)}. */
    public Group forKey(String key) {
        return forKey(ByteString.copyFromUtf8(key));
    }

    /**
     * Returns a handle whose commands and queries go to the range that owns a routing key. The guarantees of each
     * method also hold while ranges split and merge. An unsharded group owns every key. Watches and consumers still
     * cover the whole group.
     *
     * @throws QuorateException if the key exceeds 4,096 bytes
     */
    public Group forKey(ByteString key) {
        return new Group(cluster, name, new RoutingKey(key, false));
    }

    /** Returns a handle for the range directly below a text key. See {@link #beforeKey(ByteString)}. */
    public Group beforeKey(String key) {
        return beforeKey(ByteString.copyFromUtf8(key));
    }

    /**
     * Like {@link #forKey(ByteString)}, but selects the range that owns the keys directly below {@code key}, as a
     * reverse scan requires. The empty key selects the last range.
     */
    public Group beforeKey(ByteString key) {
        return new Group(cluster, name, new RoutingKey(key, true));
    }

    /** Returns the cached map of the group's ranges, and fetches it on first use. */
    public CompletableFuture<RangeMap> rangeMap() {
        RangeMap cached = cluster.rangeMaps.get(name);
        return cached == null ? refreshRangeMap() : CompletableFuture.completedFuture(cached);
    }

    /** Like {@link #rangeMap()}, but always fetches the map. Calls with a routing key update it without this. */
    public CompletableFuture<RangeMap> refreshRangeMap() {
        return new RangeListing(cluster, name, null).launch();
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
     * order. For an end user, a random idempotency key replaces the session, and retries end after four minutes.
     *
     * <p>The future fails with {@link RejectionException}, {@link TrapException} or {@link QuorateException} if the
     * state is unchanged, and with {@link UnknownOutcomeException} if it may have changed. Cancelling it stops the
     * retries, but the command may still be applied.
     */
    public CompletableFuture<Reply> submit(ByteString command, SubmitOptions options) {
        return new Command(cluster, name, routingKey, command, options).launch();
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
        return new Query(cluster, name, routingKey, query, options).launch();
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
        return new Subscription(cluster, name, options, null, null).launch();
    }

    /** Follows a text query. See {@link #follow(ByteString, String...)}. */
    public CompletableFuture<Watch> follow(String query, String... topics) {
        return follow(ByteString.copyFromUtf8(query), topics);
    }

    /**
     * Delivers the reply to a linearizable query as a {@link WatchItem.Snapshot}, and then every later event with one
     * of the topics, or with any topic if there is none. If events are lost, a new snapshot takes their place. A
     * failure of the query is reported by {@link Watch#next()}. In a sharded group, the snapshot is that of the
     * routing key's range, and the events are those of all ranges.
     */
    public CompletableFuture<Watch> follow(ByteString query, String... topics) {
        return follow(query, WatchOptions.fromNow().withTopics(topics));
    }

    /** Follows a text query. See {@link #follow(ByteString, WatchOptions)}. */
    public CompletableFuture<Watch> follow(String query, WatchOptions options) {
        return follow(ByteString.copyFromUtf8(query), options);
    }

    /**
     * Like {@link #follow(ByteString, String...)}, with the topics and the key filter of {@code options}, which must
     * start from now and not ask for progress. The filter does not route the query: use {@code forKey} for that.
     */
    public CompletableFuture<Watch> follow(ByteString query, WatchOptions options) {
        Arguments.require(
                options.request.getStartCase() == StartCase.START_NOT_SET && !options.request.getProgress(),
                "follow supports neither a starting point nor progress items");
        return new Subscription(cluster, name, options, Objects.requireNonNull(query, "query"), routingKey).launch();
    }

    /** Returns a live text query. See {@link #live(ByteString)}. */
    public LiveQuery<ByteString> live(String query) {
        return live(ByteString.copyFromUtf8(query));
    }

    /**
     * Delivers the answer to a linearizable query, and then a new answer whenever it differs. Intermediate answers can
     * be skipped. A rejection or a trap is an {@link Answer} too, and does not end the live query.
     */
    public LiveQuery<ByteString> live(ByteString query) {
        return live(query, Function.identity());
    }

    /** Like {@link #live(ByteString)}, but decodes each answer. If that throws, this and every later read fails. */
    public <T> LiveQuery<T> live(ByteString query, Function<Answer<ByteString>, Answer<T>> decode) {
        return new LiveQuery<>(new AnswerSource(cluster, name, routingKey, query), decode);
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
