package io.quorate.client.typed;

import com.google.gson.JsonObject;
import com.google.gson.JsonPrimitive;
import io.quorate.client.Group;
import io.quorate.client.QueryOptions;
import io.quorate.client.RejectionException;
import io.quorate.client.SubmitOptions;
import io.quorate.client.Watch;
import io.quorate.client.WatchItem;
import io.quorate.client.WatchOptions;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.BiFunction;
import java.util.function.Function;
import java.util.function.UnaryOperator;

/**
 * The thread-safe group handle behind a generated client.
 *
 * <p>A call throws {@link IllegalArgumentException}, and sends nothing, if an argument has no JSON form. Its future
 * fails and is cancelled like those of {@link Group}. A rejection is a {@link TypedRejectionException}, and a result
 * that does not fit its type is a {@link DecodeException}.
 */
public final class TypedGroup {
    private final Group group;
    private final Map<String, Function<WatchItem.Event, TypedItem>> events = new ConcurrentHashMap<>();
    private final Map<String, UnaryOperator<TypedRejectionException>> rejections = new ConcurrentHashMap<>();
    private final Map<String, String> routingKeys = new ConcurrentHashMap<>();

    /** Wraps a handle, with no events or rejection codes defined. */
    public TypedGroup(Group group) {
        this.group = Objects.requireNonNull(group, "group");
    }

    /** Returns the underlying handle. */
    public Group untyped() {
        return group;
    }

    /** Makes watches decode the events with a topic. */
    public <P> void defineEvent(String topic, Codec<P> payload, BiFunction<P, WatchItem.Event, TypedItem> item) {
        events.put(topic, event -> item.apply(payload.parse(event.payload(), "the event " + topic), event));
    }

    /** Makes calls report a rejection code as a subclass. */
    public void defineRejection(String code, UnaryOperator<TypedRejectionException> subclass) {
        rejections.put(code, subclass);
    }

    /** Names the argument that holds a method's routing key. Once any method has one, all others use the empty key. */
    public void defineRoutingKey(String method, String argument) {
        routingKeys.put(method, argument);
    }

    /** Calls a command. */
    public <A, R> CompletableFuture<R> submit(
            String method, Codec<A> codec, A args, Codec<R> result, SubmitOptions options) {
        JsonObject request = request(method, codec, args);
        return convert(
                routed(method, request).submit(request.toString(), options),
                reply -> result.parse(reply.payload(), "the result of the applied command " + method));
    }

    /** Calls a query. */
    public <A, R> CompletableFuture<R> query(
            String method, Codec<A> codec, A args, Codec<R> result, QueryOptions options) {
        JsonObject request = request(method, codec, args);
        return convert(
                routed(method, request).query(request.toString(), options),
                reply -> result.parse(reply.payload(), "the result of " + method));
    }

    /** Like {@link Group#watch(WatchOptions)}, with typed events. */
    public CompletableFuture<TypedWatch> watch(WatchOptions options) {
        return open(group.watch(options), this::decodeEvent);
    }

    /**
     * Delivers a query's result as a snapshot, and then every later event with one of the topics, or with any topic if
     * there is none. If events are lost, a new snapshot takes their place.
     */
    public <A, R> CompletableFuture<TypedWatch> follow(
            String method,
            Codec<A> codec,
            A args,
            Codec<R> result,
            BiFunction<R, Long, TypedItem> snapshot,
            String... topics) {
        JsonObject request = request(method, codec, args);
        return open(routed(method, request).follow(request.toString(), topics), item -> {
            if (item instanceof WatchItem.Snapshot raw) {
                R value = result.parse(raw.reply().payload(), "the result of " + method);
                return snapshot.apply(value, raw.reply().index());
            }
            return decodeEvent(item);
        });
    }

    private static <A> JsonObject request(String method, Codec<A> codec, A args) {
        return new Fields(new JsonObject())
                .required("method", Codec.TEXT, method)
                .required("args", codec, args)
                .json;
    }

    private Group routed(String method, JsonObject request) {
        String argument = routingKeys.get(method);
        if (argument != null
                && request.get("args") instanceof JsonObject args
                && args.get(argument) instanceof JsonPrimitive key) {
            return group.forKey(key.getAsString());
        }
        return routingKeys.isEmpty() ? group : group.forKey("");
    }

    private TypedItem decodeEvent(WatchItem item) {
        return item instanceof WatchItem.Event event && events.containsKey(event.topic())
                ? events.get(event.topic()).apply(event)
                : new TypedItem.Other(item);
    }

    private CompletableFuture<TypedWatch> open(CompletableFuture<Watch> raw, Function<WatchItem, TypedItem> decode) {
        CompletableFuture<TypedWatch> opened =
                convert(raw, watch -> new TypedWatch(watch, read -> convert(read, decode)));
        opened.whenComplete((watch, error) -> {
            if (error != null) {
                raw.thenAccept(Watch::close); // a cancellation can come too late to stop the raw watch
            }
        });
        return opened;
    }

    /** Unlike {@code thenApply}, passes cancellation on to the source, and leaves errors unwrapped. */
    private <T, R> CompletableFuture<R> convert(CompletableFuture<T> source, Function<T, R> decode) {
        var result = new CompletableFuture<R>();
        source.whenComplete((value, error) -> {
            try {
                if (error == null) {
                    result.complete(decode.apply(value));
                } else {
                    result.completeExceptionally(error instanceof RejectionException raw ? specific(raw) : error);
                }
            } catch (RuntimeException | Error e) {
                result.completeExceptionally(e);
            }
        });
        result.whenComplete((value, error) -> source.cancel(false));
        return result;
    }

    private RejectionException specific(RejectionException raw) {
        try {
            var rejection = new TypedRejectionException(raw);
            return rejections
                    .getOrDefault(rejection.code(), UnaryOperator.identity())
                    .apply(rejection);
        } catch (DecodeException e) {
            return raw; // the plugin is not typed
        }
    }
}
