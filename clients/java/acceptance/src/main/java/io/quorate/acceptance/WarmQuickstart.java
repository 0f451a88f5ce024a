package io.quorate.acceptance;

import io.quorate.client.QuorateClient;
import java.time.Duration;

/**
 * Runs the quickstart after loading gRPC's classes. On a busy machine, loading them can take longer than the default
 * timeout of the quickstart's first call.
 */
final class WarmQuickstart {
    private static final Duration LOADING_TIMEOUT = Duration.ofMinutes(1);

    private WarmQuickstart() {}

    public static void main(String[] args) throws ReflectiveOperationException {
        var builder = QuorateClient.builder(System.getenv("QUORATE_SERVER"));
        try (var client = builder.timeout(LOADING_TIMEOUT).build()) {
            var counter = client.group("demo/counter");
            counter.watch().join().close();
            counter.query("get").join();
        }
        // A class in the unnamed package cannot be imported.
        var main = Class.forName("Quickstart").getMethod("main", String[].class);
        main.setAccessible(true);
        main.invoke(null, (Object) args);
    }
}
