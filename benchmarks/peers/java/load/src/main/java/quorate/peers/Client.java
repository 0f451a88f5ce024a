package quorate.peers;

import java.util.concurrent.CompletableFuture;

/** An asynchronous client of the system under test. Each future reports whether the operation succeeded. */
public interface Client {
    /** The consistency level of a read. */
    enum Read {
        LINEARIZABLE,
        LEASE,
        LOCAL
    }

    CompletableFuture<Boolean> put(String key, byte[] value);

    CompletableFuture<Boolean> get(String key, Read read);
}
