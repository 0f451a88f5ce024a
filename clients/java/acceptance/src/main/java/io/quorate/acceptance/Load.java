package io.quorate.acceptance;

import com.google.protobuf.ByteString;
import io.quorate.client.Group;
import io.quorate.client.SubmitOptions;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.LongAdder;
import java.util.stream.IntStream;

/** The benchmark: each caller is a chain of futures with one command in flight. */
final class Load {
    private final Group group;
    private final List<ByteString> payloads;
    private final SubmitOptions options;
    private final long durationNanos;
    private final long startNanos = System.nanoTime();
    private final LongAdder replies = new LongAdder();
    private final LongAdder failures = new LongAdder();
    private final AtomicInteger running;
    private final CompletableFuture<Response> result = new CompletableFuture<>();

    Load(Group group, Request request) {
        this.group = group;
        payloads = request.payloads().stream().map(Request::decode).toList();
        options = request.submitOptions();
        durationNanos = TimeUnit.MILLISECONDS.toNanos(request.durationMs());
        running = new AtomicInteger(request.callers());
    }

    CompletableFuture<Response> run() {
        IntStream.range(0, running.get()).forEach(this::submit);
        return result;
    }

    private void submit(int turn) {
        long elapsed = System.nanoTime() - startNanos;
        if (elapsed < durationNanos) {
            group.submit(payloads.get(turn % payloads.size()), options).whenComplete((reply, error) -> {
                (error == null ? replies : failures).increment();
                submit(turn + 1);
            });
        } else if (running.decrementAndGet() == 0) {
            result.complete(Response.ok()
                    .with("replies", replies.sum())
                    .with("failures", failures.sum())
                    .with("elapsed_ms", TimeUnit.NANOSECONDS.toMillis(elapsed)));
        }
    }
}
