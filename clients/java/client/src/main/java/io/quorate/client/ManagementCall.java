package io.quorate.client;

import io.grpc.MethodDescriptor;
import java.time.Duration;
import java.util.List;
import java.util.function.Function;

/** A call for a session, consumer, plugin or group. */
final class ManagementCall<Q, R, T> extends Operation<T> {
    private final MethodDescriptor<Q, R> method;
    private final List<Q> requests;
    private final Function<R, T> convert;

    ManagementCall(
            Cluster cluster,
            String group,
            Duration timeout,
            MethodDescriptor<Q, R> method,
            List<Q> requests,
            Function<R, T> convert) {
        super(cluster, group, timeout);
        this.method = method;
        this.requests = requests;
        this.convert = convert;
    }

    @Override
    void send(Attempt attempt) {
        attempt.call(method, requests, "", response -> finish(convert.apply(response), null));
    }
}
