package io.quorate.client.kv;

import com.google.protobuf.ByteString;
import io.quorate.client.Group;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

/**
 * One acquisition of a lock, which its guards share. A lease counts from the sending of its request, before the group
 * starts it. Times are values of {@link System#nanoTime}.
 */
final class Lease {
    static final int RENEWALS_PER_LEASE = 3;

    final long token;
    final CompletableFuture<Void> lost = new CompletableFuture<>();
    private final Group group;
    private final ByteString name;
    private final Duration duration;
    private CompletableFuture<Void> timer;
    private long validUntil;
    private int guards = 1;
    private boolean ended;

    Lease(Group group, ByteString name, long token, Duration duration, long sent) {
        this.group = group;
        this.name = name;
        this.token = token;
        this.duration = duration;
        validUntil = sent + duration.toNanos();
    }

    synchronized boolean held() {
        return !ended && validUntil - System.nanoTime() > 0;
    }

    /** Adds a guard, unless the lease has ended. */
    synchronized boolean reenter() {
        boolean held = held();
        guards += held ? 1 : 0;
        return held;
    }

    /** Removes a guard, and releases the lock after the last. The result is false if the lease had ended. */
    synchronized CompletableFuture<Boolean> leave() {
        if (--guards > 0 || !held()) {
            return CompletableFuture.completedFuture(held());
        }
        ended = true;
        timer.cancel(false);
        return send(Words.line("release", name, Words.of(token)));
    }

    /** The result is false if the token no longer holds the lock. */
    CompletableFuture<Boolean> renew() {
        return send(Words.line("renew", name, Words.of(token), Words.of(duration)));
    }

    /** Starts the timer that renews the lease and detects its end. */
    synchronized void keep(boolean renews) {
        long remaining = validUntil - System.nanoTime();
        long interval = duration.toNanos() / RENEWALS_PER_LEASE;
        // A slow grant has already used part of the first interval.
        schedule(renews ? remaining - duration.toNanos() + interval : remaining, interval);
    }

    private void schedule(long delay, long interval) {
        timer = new CompletableFuture<>();
        // The task never blocks, so it runs on the JDK's timer thread, where a busy common pool cannot delay it.
        timer.thenRun(() -> tick(interval));
        timer.completeOnTimeout(null, delay, TimeUnit.NANOSECONDS);
    }

    private synchronized void tick(long interval) {
        if (!held()) {
            lose();
            return;
        }
        long sent = System.nanoTime();
        schedule(Math.min(interval, validUntil - sent), interval);
        // After a failure, the next tick tries again.
        renew().thenAccept(accepted -> renewed(accepted, sent + duration.toNanos()));
    }

    private synchronized void renewed(boolean accepted, long until) {
        if (!accepted || !held()) {
            lose();
        } else if (until - validUntil > 0) {
            validUntil = until;
        }
    }

    private void lose() {
        if (!ended) {
            ended = true;
            timer.cancel(false);
            lost.completeAsync(() -> null, task -> new Thread(task, "quorate-lock-lost").start());
        }
    }

    private CompletableFuture<Boolean> send(ByteString command) {
        return Failures.unless(text -> true, group.submit(command)).thenApply(Optional::isPresent);
    }
}
