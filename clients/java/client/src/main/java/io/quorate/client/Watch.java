package io.quorate.client;

import java.util.ArrayDeque;
import java.util.Iterator;
import java.util.Queue;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.stream.Stream;

/**
 * A group's events, in order, for one reader. The watch resumes on another node after any failure that may pass, and
 * stops reading from the network while the reader is behind. Close it to release its stream.
 */
public final class Watch implements AutoCloseable, Iterable<WatchItem> {
    /** A reader that chains futures would overflow its stack if all of them were already complete. */
    private static final int SYNCHRONOUS_READS_MAX = 64;

    private static final WatchItem END = new WatchItem.End();

    private final EventLoop loop;
    private final Subscription subscription;
    /** Also the lock for the fields below. The application could hold a lock on the watch itself. */
    private final Queue<WatchItem> buffer = new ArrayDeque<>();

    private CompletableFuture<WatchItem> read;
    private RuntimeException error;
    private String cursor = "";
    private int reads;
    private boolean closed;

    Watch(EventLoop loop, Subscription subscription) {
        this.loop = loop;
        this.subscription = subscription;
    }

    /**
     * Returns the next item, or {@link WatchItem.End} after closing. The future fails if the watch cannot continue,
     * for example with {@code EVENTS_GONE}. Ending it with {@code cancel} or {@code orTimeout} loses no item.
     *
     * @throws IllegalStateException if the previous future is not complete
     */
    public CompletableFuture<WatchItem> next() {
        synchronized (buffer) {
            settle();
            if (read != null) {
                throw new IllegalStateException("the previous call of next() is still pending");
            }
            read = new CompletableFuture<>();
            wake(++reads % SYNCHRONOUS_READS_MAX == 0 ? loop.workers : Runnable::run);
            return read;
        }
    }

    /** Returns the cursor for {@link WatchOptions#after}. It is never ahead of an item that is still unread. */
    public String cursor() {
        synchronized (buffer) {
            settle();
            return cursor;
        }
    }

    /**
     * Returns a blocking iterator, which ends when the watch is closed and throws its errors unwrapped. If the thread
     * is interrupted, it throws {@link CancellationException} and leaves the interrupt status set.
     */
    @Override
    public Iterator<WatchItem> iterator() {
        return Stream.generate(this::take).takeWhile(item -> item != END).iterator();
    }

    /** Ends the watch, and discards unread items. May be called from any thread. */
    @Override
    public void close() {
        end();
        loop.execute(subscription::close);
    }

    private WatchItem take() {
        CompletableFuture<WatchItem> item = next();
        try {
            return item.get();
        } catch (ExecutionException e) {
            throw (RuntimeException) e.getCause();
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            item.cancel(false);
            return item.join();
        }
    }

    void add(WatchItem item) {
        synchronized (buffer) {
            buffer.add(item);
            if (buffer.size() == 1) {
                wake(loop.workers);
            }
        }
    }

    /** Moves the cursor without an item, unless that would skip unread items. */
    void advance(String position) {
        synchronized (buffer) {
            if (unread() == 0) {
                cursor = position;
            }
        }
    }

    int unread() {
        synchronized (buffer) {
            settle();
            return buffer.size();
        }
    }

    /** Reports the error after the buffered items. */
    void fail(RuntimeException failure) {
        synchronized (buffer) {
            error = failure;
            wake(loop.workers);
        }
    }

    void end() {
        synchronized (buffer) {
            closed = true;
            wake(loop.workers);
        }
    }

    private void wake(Executor executor) {
        CompletableFuture<WatchItem> future = read;
        WatchItem item = closed ? END : buffer.peek();
        RuntimeException failure = error;
        if (future != null && item != null) {
            executor.execute(() -> future.complete(item));
        } else if (future != null && failure != null) {
            executor.execute(() -> future.completeExceptionally(failure));
        }
    }

    /** Removes an item only after a future has completed with it, because a timeout can win that race. */
    private void settle() {
        if (read == null || !read.isDone()) {
            return;
        }
        if (!read.isCompletedExceptionally() && read.join() == buffer.peek()) {
            WatchItem item = buffer.poll();
            if (item instanceof WatchItem.Event event) {
                cursor = event.cursor();
            } else if (item instanceof WatchItem.Progress progress) {
                cursor = progress.cursor();
            }
            if (buffer.size() == Subscription.READ_AHEAD_ITEMS) {
                loop.execute(subscription::readAhead);
            }
        }
        read = null;
    }
}
