package io.quorate.client.kv;

import java.util.concurrent.CompletableFuture;

/** A held lock. Closing the last guard of an acquisition releases the lock. Thread-safe. */
public final class LockGuard implements AutoCloseable {
    private final Lease lease;
    private CompletableFuture<Boolean> released;

    LockGuard(Lease lease) {
        this.lease = lease;
    }

    /** Returns the fencing token, which exceeds the tokens of all earlier holders of this lock. */
    public long token() {
        return lease.token;
    }

    /**
     * Returns whether this guard is open, and the lease is valid according to the local clock. Only the fencing token
     * protects a resource from a process that pauses after this check.
     */
    public synchronized boolean isHeld() {
        return released == null && lease.held();
    }

    /**
     * Completes when a renewal is rejected, or the lease ends without one. The cluster need not be reachable. Never
     * completes if the lock is released first.
     */
    public CompletableFuture<Void> lost() {
        return lease.lost.copy();
    }

    /**
     * Closes this guard without blocking. The result is false if the lock had been lost. After a failure, the lock
     * expires with its lease. Further calls return the same result.
     */
    public synchronized CompletableFuture<Boolean> release() {
        if (released == null) {
            released = lease.leave();
        }
        return released.copy();
    }

    /** Waits for {@link #release}, and throws {@link IllegalMonitorStateException} if the lock had been lost. */
    @Override
    public void close() {
        if (!Failures.await(release())) {
            throw new IllegalMonitorStateException("the lease ended before the lock was released");
        }
    }
}
