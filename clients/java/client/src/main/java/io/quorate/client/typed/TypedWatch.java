package io.quorate.client.typed;

import io.quorate.client.Watch;
import io.quorate.client.WatchItem;
import java.util.Iterator;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.function.Function;
import java.util.stream.Stream;

/**
 * A {@link Watch} with decoded items and the same guarantees. An item that does not fit its type fails this and every
 * later read with a {@link DecodeException}, and the cursor stays before it.
 */
public final class TypedWatch implements AutoCloseable, Iterable<TypedItem> {
    private final Watch watch;
    private final Function<CompletableFuture<WatchItem>, CompletableFuture<TypedItem>> decode;
    private final Object lock = new Object();

    private CompletableFuture<WatchItem> rawRead;
    private CompletableFuture<TypedItem> read;
    private String cursorBeforeRead;
    private volatile boolean closed;

    TypedWatch(Watch watch, Function<CompletableFuture<WatchItem>, CompletableFuture<TypedItem>> decode) {
        this.watch = watch;
        this.decode = decode;
    }

    /** Like {@link Watch#next()}. Returns an item that equals {@link TypedItem#END} after closing. */
    public CompletableFuture<TypedItem> next() {
        synchronized (lock) {
            if (closed) {
                return CompletableFuture.completedFuture(TypedItem.END);
            }
            if (read != null && !read.isDone()) {
                throw new IllegalStateException("the previous call of next() is still pending");
            }
            // A timeout can end the typed read after the raw one has taken its item. That item is delivered now.
            if (delivered() || rawRead.cancel(false)) {
                cursorBeforeRead = watch.cursor();
                rawRead = watch.next();
            }
            read = decode.apply(rawRead);
            return read;
        }
    }

    /** Like {@link Watch#cursor()}. */
    public String cursor() {
        synchronized (lock) {
            return delivered() ? watch.cursor() : cursorBeforeRead;
        }
    }

    /** Like {@link Watch#iterator()}. */
    @Override
    public Iterator<TypedItem> iterator() {
        return Stream.generate(this::take)
                .takeWhile(item -> !TypedItem.END.equals(item))
                .iterator();
    }

    /** Ends the watch, and discards unread items. May be called from any thread. */
    @Override
    public void close() {
        closed = true;
        watch.close();
    }

    private boolean delivered() {
        return read == null || read.isDone() && !read.isCompletedExceptionally();
    }

    private TypedItem take() {
        CompletableFuture<TypedItem> item = next();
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
}
