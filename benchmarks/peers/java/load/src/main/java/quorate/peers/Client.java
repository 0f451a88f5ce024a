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

    /** Writes the value of a key. */
    CompletableFuture<Boolean> put(String key, byte[] value);

    /** Reads a key. A missing key counts as a failure. */
    CompletableFuture<Boolean> get(String key, Read read);
}
