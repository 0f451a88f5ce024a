package quorate.peers;

import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.LongAdder;
import java.util.concurrent.locks.LockSupport;
import org.HdrHistogram.ConcurrentHistogram;

/**
 * One load, and its figures. What ends in its first second, or after its time, does not count.
 *
 * <p>Callers are no threads: each asks again from the answer to its last operation, which costs less on a
 * machine that the nodes share.
 */
final class Measurement {
    private static final long LEAD_IN_NANOS = TimeUnit.SECONDS.toNanos(1);
    /** How long a caller waits after a failure. */
    private static final int PAUSE_MS = 100;
    /** How far the keys of two callers are apart. */
    private static final int STRIDE = 31;

    private final ConcurrentHistogram micros = new ConcurrentHistogram(3);
    private final LongAdder failed = new LongAdder();
    /** Has a permit for each caller that has ended, or for each operation of an open loop. */
    private final Semaphore ended = new Semaphore(0);
    private final List<Client> clients;
    private final Load load;
    private final Dataset dataset;
    private final long begin = System.nanoTime() + LEAD_IN_NANOS;
    private final long end;

    Measurement(List<Client> clients, Load load, Dataset dataset) {
        this.clients = clients;
        this.load = load;
        this.dataset = dataset;
        end = begin + TimeUnit.SECONDS.toNanos(load.seconds());
    }

    /** Operations a second, median and 99th percentile in microseconds, and failures. */
    String run() {
        ended.acquireUninterruptibly(load.isOpen() ? open() : closed());
        return "%d %d %d %d".formatted(micros.getTotalCount() / load.seconds(), micros.getValueAtPercentile(50),
            micros.getValueAtPercentile(99), failed.sum());
    }

    /** As many on their way as there are callers, or places in the pipeline. */
    private int closed() {
        for (int caller = 0; caller < load.number(); caller++) {
            next(caller, caller * STRIDE);
        }
        return load.number();
    }

    private void next(int caller, int number) {
        long begun = System.nanoTime();
        if (begun - end >= 0) {
            ended.release();
            return;
        }
        ask(caller, number).whenComplete((done, error) -> {
            boolean ok = error == null && done;
            note(begun, ok);
            if (ok) {
                next(caller, number + 1);
            } else {
                CompletableFuture.delayedExecutor(PAUSE_MS, TimeUnit.MILLISECONDS)
                    .execute(() -> next(caller, number + 1));
            }
        });
    }

    /** One that is late because others take long counts from when it was due. */
    private int open() {
        long first = begin - LEAD_IN_NANOS;
        for (int number = 0;; number++) {
            long due = first + number * TimeUnit.SECONDS.toNanos(1) / load.number();
            if (due - end >= 0) {
                return number;
            }
            while (due - System.nanoTime() > 0) {
                LockSupport.parkNanos(due - System.nanoTime());
            }
            ask(number, number).whenComplete((done, error) -> {
                note(due, error == null && done);
                ended.release();
            });
        }
    }

    private CompletableFuture<Boolean> ask(int caller, int number) {
        return load.ask(clients.get(caller % clients.size()), dataset.key(number), dataset.value());
    }

    private void note(long begun, boolean done) {
        long now = System.nanoTime();
        if (now - begin < 0 || now - end >= 0) {
            return;
        }
        if (done) {
            micros.recordValue(TimeUnit.NANOSECONDS.toMicros(now - begun));
        } else {
            failed.increment();
        }
    }
}
