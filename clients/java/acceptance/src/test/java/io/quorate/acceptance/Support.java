package io.quorate.acceptance;

import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;

import io.quorate.client.Group;
import io.quorate.client.QuorateException;
import java.nio.file.Path;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.stream.IntStream;

final class Support {
    static final Path COUNTER =
            Path.of(Objects.requireNonNull(System.getenv("QUORATE_PLUGINS"), "set QUORATE_PLUGINS"), "counter.wasm");

    private Support() {}

    static <T extends Throwable> T failure(Class<T> type, Future<?> future) {
        return assertInstanceOf(
                type, assertThrows(ExecutionException.class, future::get).getCause());
    }

    static String reason(Future<?> future) {
        return failure(QuorateException.class, future).reason();
    }

    static void increment(Group counter, int times) {
        IntStream.range(0, times)
                .mapToObj(i -> counter.submit("add 1"))
                .toList()
                .forEach(CompletableFuture::join);
    }
}
