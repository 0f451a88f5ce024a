package quorate.peers;

import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.LongAdder;
import java.util.concurrent.locks.LockSupport;
import org.HdrHistogram.ConcurrentHistogram;

/**
 * Runs one workload and records its results. Operations that finish during the first second, or after the workload's
 * duration, are not counted.
 *
 * <p>Callers are not threads: each sends its next request from the callback of the previous one, which takes less CPU
 * from the nodes on the same machine.
 */
final class Measurement {
    private static final long WARM_UP_NANOS = TimeUnit.SECONDS.toNanos(1);
    /** How long a caller waits after a failure. */
    private static final int RETRY_DELAY_MS = 100;
    /** The offset between the first keys of consecutive callers. */
    private static final int STRIDE = 31;

    private final ConcurrentHistogram micros = new ConcurrentHistogram(3);
    private final LongAdder failed = new LongAdder();
    /** Receives a permit when a caller finishes or, in an open loop, when an operation finishes. */
    private final Semaphore ended = new Semaphore(0);
    private final List<Client> clients;
    private final Load load;
    private final Dataset dataset;
    private final long begin = System.nanoTime() + WARM_UP_NANOS;
    private final long end;

    Measurement(List<Client> clients, Load load, Dataset dataset) {
        this.clients = clients;
        this.load = load;
        this.dataset = dataset;
        end = begin + TimeUnit.SECONDS.toNanos(load.seconds());
    }

    /** Returns operations per second, p50 and p99 latency in microseconds, and the number of failures. */
    String run() {
        ended.acquireUninterruptibly(load.isOpenLoop() ? runOpenLoop() : runClosedLoop());
        return "%d %d %d %d".formatted(micros.getTotalCount() / load.seconds(), micros.getValueAtPercentile(50),
            micros.getValueAtPercentile(99), failed.sum());
    }

    /** Keeps one operation in flight per caller or pipeline slot. Returns the number of callers. */
    private int runClosedLoop() {
        for (int caller = 0; caller < load.number(); caller++) {
            next(caller, caller * STRIDE);
        }
        return load.number();
    }

    private void next(int caller, int number) {
        long start = System.nanoTime();
        if (start - end >= 0) {
            ended.release();
            return;
        }
        execute(caller, number).whenComplete((done, error) -> {
            boolean ok = error == null && done;
            recordResult(start, ok);
            if (ok) {
                next(caller, number + 1);
            } else {
                CompletableFuture.delayedExecutor(RETRY_DELAY_MS, TimeUnit.MILLISECONDS)
                    .execute(() -> next(caller, number + 1));
            }
        });
    }

    /**
     * Sends at a fixed rate, and returns the number of operations. Latency counts from the scheduled time, which avoids
     * coordinated omission.
     */
    private int runOpenLoop() {
        long first = begin - WARM_UP_NANOS;
        for (int number = 0;; number++) {
            long due = first + number * TimeUnit.SECONDS.toNanos(1) / load.number();
            if (due - end >= 0) {
                return number;
            }
            while (due - System.nanoTime() > 0) {
                LockSupport.parkNanos(due - System.nanoTime());
            }
            execute(number, number).whenComplete((done, error) -> {
                recordResult(due, error == null && done);
                ended.release();
            });
        }
    }

    private CompletableFuture<Boolean> execute(int caller, int number) {
        return load.execute(clients.get(caller % clients.size()), dataset.key(number), dataset.value());
    }

    private void recordResult(long start, boolean done) {
        long now = System.nanoTime();
        if (now - begin < 0 || now - end >= 0) {
            return;
        }
        if (done) {
            micros.recordValue(TimeUnit.NANOSECONDS.toMicros(now - start));
        } else {
            failed.increment();
        }
    }
}
