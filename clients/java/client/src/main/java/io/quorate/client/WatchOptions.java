package io.quorate.client;

import com.google.protobuf.ByteString;
import io.quorate.v1.WatchRequest;
import java.util.List;

/** The immutable starting point and filter of a watch. */
public final class WatchOptions {
    final WatchRequest request;

    private WatchOptions(WatchRequest.Builder request) {
        this.request = request.build();
    }

    /** Starts after the newest event. This is the default. */
    public static WatchOptions fromNow() {
        return new WatchOptions(WatchRequest.newBuilder());
    }

    /** Starts after a cursor from an earlier watch of the group. */
    public static WatchOptions after(String cursor) {
        return new WatchOptions(WatchRequest.newBuilder().setAfter(cursor));
    }

    /** Starts after a log index, such as {@link QueryReply#index()}. Requires retention. */
    public static WatchOptions afterIndex(long index) {
        Arguments.require(index >= 0, "the index must not be negative");
        return new WatchOptions(WatchRequest.newBuilder().setAfterIndex(index));
    }

    /** Starts with the oldest retained event. Requires retention. */
    public static WatchOptions fromOldest() {
        return new WatchOptions(WatchRequest.newBuilder().setFromOldest(true));
    }

    /** Starts after the last event that a consumer acknowledged. Requires retention. */
    public static WatchOptions consumer(String name) {
        return new WatchOptions(WatchRequest.newBuilder().setConsumer(name));
    }

    /** Delivers only events with one of up to 64 topics, or all events if there is none. */
    public WatchOptions withTopics(String... topics) {
        return new WatchOptions(request.toBuilder().clearTopics().addAllTopics(List.of(topics)));
    }

    /** Filters by a text key. See {@link #withKey(ByteString)}. */
    public WatchOptions withKey(String key) {
        return withKey(ByteString.copyFromUtf8(key));
    }

    /** Skips the events of other routing keys. Events without a known key are always delivered. */
    public WatchOptions withKey(ByteString key) {
        return new WatchOptions(request.toBuilder().setKey(new RoutingKey(key, false).bytes()));
    }

    /** Also delivers {@link WatchItem.Progress}, so that a consumer can acknowledge events that its filter skips. */
    public WatchOptions withProgress() {
        return new WatchOptions(request.toBuilder().setProgress(true));
    }
}
