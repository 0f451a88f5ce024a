package io.quorate.client;

import io.grpc.CallOptions;
import io.grpc.ConnectivityState;
import io.grpc.ManagedChannel;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;

/** The channel to one node, and its Batch stream. */
final class Connection {
    private static final int RESPONSE_BYTES_MAX = 64 << 20;
    private static final int BATCHED_BYTES_MAX = 64 << 10;
    private static final long KEEP_ALIVE_SECONDS = 10;
    private static final long RECONNECT_NANOS = TimeUnit.MILLISECONDS.toNanos(100);
    private static final long CONNECT_NANOS = TimeUnit.SECONDS.toNanos(10);

    final Cluster cluster;
    final String address;
    final ManagedChannel channel;
    final CallOptions options;
    final EventLoop loop;
    boolean batching;
    long lastMessageNanos = System.nanoTime();
    private final long createdNanos = System.nanoTime();
    private final long timeoutNanos;
    private BatchStream stream;

    Connection(Cluster cluster, String address) {
        this.cluster = cluster;
        this.address = address;
        loop = cluster.loop;
        timeoutNanos = cluster.settings.timeout().toNanos();
        batching = cluster.settings.batching();
        Supplier<String> tokens = cluster.settings.tokens();
        options =
                CallOptions.DEFAULT.withCallCredentials(tokens == null ? null : new Credentials(tokens, loop.workers));
        channel = Channels.builder(cluster.settings, address)
                .executor(loop)
                .disableRetry()
                .disableServiceConfigLookUp()
                .maxInboundMessageSize(RESPONSE_BYTES_MAX)
                .keepAliveTime(KEEP_ALIVE_SECONDS, TimeUnit.SECONDS)
                .keepAliveTimeout(KEEP_ALIVE_SECONDS, TimeUnit.SECONDS)
                .build();
    }

    boolean batches(int bytes) {
        return batching && !cluster.endUser && bytes <= BATCHED_BYTES_MAX;
    }

    BatchStream stream() {
        if (stream == null || stream.retireIfStalled(timeoutNanos)) {
            stream = new BatchStream(this);
        }
        return stream;
    }

    /** Returns whether a new channel is needed. gRPC's own reconnect delay grows to two minutes. */
    boolean retireIfBroken() {
        ConnectivityState state = channel.getState(false);
        if (state == ConnectivityState.TRANSIENT_FAILURE && System.nanoTime() - createdNanos > RECONNECT_NANOS
                || state == ConnectivityState.CONNECTING && System.nanoTime() - createdNanos > CONNECT_NANOS) {
            retire();
        }
        return channel.isShutdown();
    }

    /** Accepts no new calls, and disconnects after those in flight. */
    void retire() {
        channel.shutdown();
        if (stream != null) {
            stream.retire();
        }
    }
}
