package io.quorate.client.kv;

import com.google.protobuf.ByteString;
import io.quorate.client.Group;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.UUID;

/**
 * One contender for a lock in a group that runs the {@code lock} plugin. Its methods block, and throw the exceptions of
 * {@link Group}. If acquiring fails, the group may still grant the lock, which then expires after one lease.
 *
 * <p>The lock is reentrant for this object: while it holds the lock, any thread that acquires it gets another guard
 * with the same token. Threads that must exclude each other need separate objects.
 */
public final class DistributedLock {
    /** The shortest wait that the plugin accepts. */
    private static final long WAIT_MILLIS_MIN = 10;

    private static final long POLL_MILLIS_MAX = 250;
    /** An owner consists of this many random hexadecimal digits, a colon and the context. */
    private static final int OWNER_ID_DIGITS = 32;

    private final Group group;
    private final ByteString name;
    private final Duration lease;
    private final ByteString context;
    private final boolean renews;
    private volatile Lease held;

    /** The holder of a lock. The context is its owner name if it does not use a typed client. */
    public record Holder(ByteString context, long token, Instant until) {}

    /**
     * Creates a contender, without contacting the cluster. The name has 1 to 256 bytes, and the lease lasts between 10
     * milliseconds and one day. A held lock is renewed after each third of its lease.
     */
    public DistributedLock(Group group, ByteString name, Duration lease) {
        this(group.forKey(name), name, lease, ByteString.EMPTY, true);
    }

    private DistributedLock(Group group, ByteString name, Duration lease, ByteString context, boolean renews) {
        this.group = group;
        this.name = name;
        this.lease = lease;
        this.context = context;
        this.renews = renews;
    }

    /** Returns a new contender with a context of up to 223 bytes, which others see in {@link #holder}. */
    public DistributedLock withContext(ByteString bytes) {
        return new DistributedLock(group, name, lease, bytes, renews);
    }

    /** Returns a new contender that loses the lock when its first lease ends. */
    public DistributedLock withoutRenewal() {
        return new DistributedLock(group, name, lease, context, false);
    }

    /**
     * Acquires the lock, unless another contender holds it, or the group responds too slowly to confirm the lease
     * before it ends.
     */
    public Optional<LockGuard> tryLock() {
        return reenter().or(() -> request(newOwner(), 0, false));
    }

    /** Waits for the lock in order of arrival, for at most one day. The result is empty after {@code wait}. */
    public Optional<LockGuard> tryLock(Duration wait) throws InterruptedException {
        ByteString owner = newOwner();
        long began = System.nanoTime();
        long pause = WAIT_MILLIS_MIN;
        Optional<LockGuard> guard = reenter();
        for (boolean queued = false; guard.isEmpty(); queued = true) {
            long remaining = wait.minusNanos(System.nanoTime() - began).toMillis();
            if (remaining < WAIT_MILLIS_MIN) {
                return queued ? giveUp(owner) : request(owner, 0, false);
            }
            guard = request(owner, remaining, queued);
            if (guard.isEmpty()) {
                sleep(owner, Math.min(pause, Math.min(remaining, lease.toMillis() / 3)));
                pause = Math.min(2 * pause, POLL_MILLIS_MAX);
            }
        }
        return guard;
    }

    /** Returns the current holder, unless the lock is free. */
    public Optional<Holder> holder() {
        var query = Failures.unless(text -> text.endsWith(" is free"), group.query(Words.line("holder", name)));
        return Failures.await(query).map(reply -> {
            List<ByteString> words = Words.exactly(3, reply.payload());
            ByteString owner = words.get(0);
            boolean hasId = owner.size() > OWNER_ID_DIGITS && owner.byteAt(OWNER_ID_DIGITS) == ':';
            return new Holder(
                    hasId ? owner.substring(OWNER_ID_DIGITS + 1) : owner,
                    Words.number(words.get(1)),
                    Words.time(words.get(2)));
        });
    }

    private Optional<LockGuard> reenter() {
        return Optional.ofNullable(held).filter(Lease::reenter).map(LockGuard::new);
    }

    /** Each acquisition has its own owner, so that it cannot inherit an earlier lease that is about to end. */
    private ByteString newOwner() {
        return Words.of(UUID.randomUUID().toString().replace("-", "") + ":").concat(context);
    }

    private void sleep(ByteString owner, long millis) throws InterruptedException {
        try {
            Thread.sleep(millis);
        } catch (InterruptedException e) {
            group.submit(Words.line("give-up", name, owner));
            throw e;
        }
    }

    /** Leaves the queue. A rejection means that the wait has ended, possibly with a grant. */
    private Optional<LockGuard> giveUp(ByteString owner) {
        var left = Failures.unless(text -> true, group.submit(Words.line("give-up", name, owner)));
        return Failures.await(left).isPresent() ? Optional.empty() : request(owner, 0, true);
    }

    private Optional<LockGuard> request(ByteString owner, long waitMillis, boolean queued) {
        long sent = System.nanoTime();
        ByteString command = Words.line("acquire", name, owner, Words.of(lease));
        var submitted = group.submit(waitMillis == 0 ? command : command.concat(Words.of(" " + waitMillis)));
        var reply =
                Failures.await(Failures.unless(text -> waitMillis == 0 && text.contains(" is held by "), submitted));
        if (reply.isEmpty() || reply.get().text().startsWith("waiting ")) {
            return Optional.empty();
        }
        long token = Words.number(Words.exactly(3, reply.get().payload()).get(1));
        var granted = new Lease(group, name, token, lease, sent);
        // A waiter's lease began at an unknown time, and a slow request may have used up the lease.
        if (queued || System.nanoTime() - sent >= lease.toNanos() / Lease.RENEWALS_PER_LEASE) {
            granted = new Lease(group, name, token, lease, System.nanoTime());
            if (!Failures.await(granted.renew()) || !granted.held()) {
                return Optional.empty();
            }
        }
        granted.keep(renews);
        held = granted;
        return Optional.of(new LockGuard(granted));
    }
}
