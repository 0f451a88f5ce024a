package io.quorate.client.kv;

import com.google.protobuf.ByteString;
import io.quorate.client.Group;
import io.quorate.client.QueryOptions;
import io.quorate.client.QueryReply;
import io.quorate.client.RejectionException;
import io.quorate.client.Reply;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Iterator;
import java.util.List;
import java.util.NoSuchElementException;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;

/**
 * A thread-safe client for a group that runs the {@code kv} plugin. Keys have 1 to 1,024 bytes.
 *
 * <p>Operations on one key are atomic and linearizable, and each write is applied exactly once, also during splits and
 * merges. Futures fail like those of {@link Group}. Cancelling one does not stop the operation.
 */
public final class Kv {
    private final Group group;
    private final QueryOptions reads;

    /** A key and its value. */
    public record Entry(ByteString key, ByteString value) {}

    /** Reserved numbers, as unsigned values. Both ends are inclusive. */
    public record Sequence(long first, long last) {}

    /** A conditional write. Null stands for a missing key, in both {@code expected} and {@code update}. */
    public record CompareAndPut(ByteString key, ByteString expected, ByteString update) {
        Batch toBatch() {
            Batch batch = new Batch().require(key, expected);
            return update == null ? batch.delete(key) : batch.put(key, update);
        }
    }

    /** Creates a client with linearizable reads, without contacting the cluster. */
    public Kv(Group group) {
        this(group, QueryOptions.linearizable());
    }

    /** Creates a client whose reads have these options. */
    public Kv(Group group, QueryOptions reads) {
        this.group = group;
        this.reads = reads;
    }

    /** Returns the value, if the key exists. */
    public CompletableFuture<Optional<ByteString>> get(ByteString key) {
        return Failures.unless(text -> text.endsWith(" has no value"), read("get", key));
    }

    /** Like {@link #get(ByteString)}, for UTF-8 text. */
    public CompletableFuture<Optional<String>> get(String key) {
        return get(Words.of(key)).thenApply(value -> value.map(ByteString::toStringUtf8));
    }

    /** Returns whether the key exists, without transferring its value. */
    public CompletableFuture<Boolean> containsKey(ByteString key) {
        return read("contains", key).thenApply(Words::truth);
    }

    /** Sets the value, and removes the key's expiry. */
    public CompletableFuture<Void> put(ByteString key, ByteString value) {
        return write("put", key, value).thenApply(reply -> null);
    }

    /** Like {@link #put(ByteString, ByteString)}, for UTF-8 text. */
    public CompletableFuture<Void> put(String key, String value) {
        return put(Words.of(key), Words.of(value));
    }

    /** Sets the value. The key is deleted after {@code ttl}, which is between one millisecond and ten years. */
    public CompletableFuture<Void> put(ByteString key, ByteString value, Duration ttl) {
        return write("put-expiring", key, value, Words.of(ttl)).thenApply(reply -> null);
    }

    /** Sets the key's time to live. The result is false if the key is missing. */
    public CompletableFuture<Boolean> expire(ByteString key, Duration ttl) {
        return write("expire", key, Words.of(ttl)).thenApply(Words::truth);
    }

    /** Removes the key's expiry. The result is false if the key is missing. */
    public CompletableFuture<Boolean> persist(ByteString key) {
        return write("persist", key).thenApply(Words::truth);
    }

    /** Returns when the key expires, unless it is missing or permanent. */
    public CompletableFuture<Optional<Instant>> expiresAt(ByteString key) {
        return read("deadline", key).thenApply(reply -> Words.optional(reply).map(Words::time));
    }

    /** Sets the value, and returns the previous one. */
    public CompletableFuture<Optional<ByteString>> getAndPut(ByteString key, ByteString value) {
        return write("swap", key, value).thenApply(Words::optional);
    }

    /** Sets the value if the key is missing. Otherwise, returns the existing value. */
    public CompletableFuture<Optional<ByteString>> putIfAbsent(ByteString key, ByteString value) {
        return write("put-if-absent", key, value).thenApply(Words::optional);
    }

    /** Replaces {@code expected} with {@code update}, and returns whether it did. Null stands for a missing key. */
    public CompletableFuture<Boolean> compareAndPut(ByteString key, ByteString expected, ByteString update) {
        return batch(new CompareAndPut(key, expected, update).toBatch());
    }

    /** Appends a comma and the value, or sets the value of a missing key. Keeps the key's expiry. */
    public CompletableFuture<Void> merge(ByteString key, ByteString value) {
        return write("merge", key, value, Words.of(",")).thenApply(reply -> null);
    }

    /** Deletes the key if it exists. */
    public CompletableFuture<Void> delete(ByteString key) {
        return write("delete", key).thenApply(reply -> null);
    }

    /** Reserves the next numbers of a sequence, at least one. Sequences start at 1, and are separate from keys. */
    public CompletableFuture<Sequence> allocate(ByteString sequence, long count) {
        return write("allocate", sequence, Words.of(count)).thenApply(reply -> {
            List<ByteString> ends = Words.exactly(2, reply);
            return new Sequence(Words.number(ends.get(0)), Words.number(ends.get(1)));
        });
    }

    /** Returns the last allocated number of a sequence, or 0. */
    public CompletableFuture<Long> lastAllocated(ByteString sequence) {
        return read("sequence", sequence).thenApply(Words::number);
    }

    /** Restarts a sequence at 1. */
    public CompletableFuture<Void> resetSequence(ByteString sequence) {
        return write("reset", sequence).thenApply(reply -> null);
    }

    /** Returns the value of each key, in the order of the keys. The result is not a snapshot across ranges. */
    public CompletableFuture<List<Optional<ByteString>>> multiGet(List<ByteString> keys) {
        var items = keys.stream().map(key -> new Batch().add("get", key)).toList();
        return new FanOut(group, reads, FanOut.Mode.READ, items).read();
    }

    /** Sets the values. This is not atomic across ranges, and can fail with {@link PartialWriteException}. */
    public CompletableFuture<Void> putAll(List<Entry> entries) {
        var items = entries.stream()
                .map(entry -> new Batch().put(entry.key(), entry.value()))
                .toList();
        return new FanOut(group, reads, FanOut.Mode.WRITE, items).write().thenApply(applied -> null);
    }

    /** Deletes the keys. Fails like {@link #putAll}. */
    public CompletableFuture<Void> deleteAll(List<ByteString> keys) {
        var items = keys.stream().map(key -> new Batch().delete(key)).toList();
        return new FanOut(group, reads, FanOut.Mode.WRITE, items).write().thenApply(applied -> null);
    }

    /**
     * Applies the writes of each range if all their conditions hold, and returns for each write whether it was applied.
     * Fails like {@link #putAll}. To change all keys or none, use {@link #batch}.
     *
     * <p>The range map at the start of the call divides the writes into parts. False means that the write was not
     * applied because a condition in its part failed; its own condition may not have been checked. During a split or
     * merge, a part can span ranges, so it can be partly applied, and a write can fail because of one in another range.
     */
    public CompletableFuture<List<Boolean>> compareAndPutAll(List<CompareAndPut> writes) {
        var items = writes.stream().map(CompareAndPut::toBatch).toList();
        return new FanOut(group, reads, FanOut.Mode.CONDITIONAL, items).write();
    }

    /**
     * Applies a batch atomically. The result is false, and nothing changes, if one of its conditions does not hold.
     * Fails with {@link BatchCrossesRangesException} unless one range owns all keys.
     */
    public CompletableFuture<Boolean> batch(Batch batch) {
        if (batch.commands.isEmpty()) {
            return CompletableFuture.completedFuture(true);
        }
        var submitted = group.forKey(batch.key).submit(Words.batch("batch", batch.commands));
        return submitted.thenApply(reply -> true).exceptionally(error -> {
            if (Failures.rejected(error, Failures.MISMATCH)) {
                return false;
            }
            if (Failures.rejected(error, text -> text.startsWith("BATCH_CROSSES_RANGES: "))) {
                throw new BatchCrossesRangesException((RejectionException) Failures.cause(error));
            }
            throw new CompletionException(Failures.cause(error));
        });
    }

    /**
     * Deletes the keys from {@code start} up to, but not including, {@code end}. An empty end is unbounded. The ranges
     * delete their keys in ascending order, each atomically. Fails with {@link PartialDeleteException}.
     */
    public CompletableFuture<Void> deleteRange(ByteString start, ByteString end) {
        return write("local-delete-range", start, end)
                .exceptionally(error -> {
                    throw new PartialDeleteException(start, Failures.cause(error));
                })
                .thenApply(Words::continuation)
                .thenCompose(next ->
                        next.isPresent() ? deleteRange(next.get(), end) : CompletableFuture.completedFuture(null));
    }

    /** Collects all entries of {@link #iterator} in memory. */
    public CompletableFuture<List<Entry>> scan(Scan scan) {
        return collect(scan, new ArrayList<>());
    }

    /**
     * Returns the entries in order, and blocks to fetch a page when it is needed. A failed call can be repeated.
     *
     * <p>Each page is a snapshot, but the scan is not. A key that exists throughout the scan is returned exactly once.
     */
    public Iterator<Entry> iterator(Scan scan) {
        return new Iterator<>() {
            private Iterator<Entry> fetched = Collections.emptyIterator();
            private Scan rest = scan;

            @Override
            public boolean hasNext() {
                while (!fetched.hasNext() && rest != null) {
                    Scan.Page page = Failures.await(rest.firstPage(group, reads));
                    fetched = page.entries().iterator();
                    rest = page.rest();
                }
                return fetched.hasNext();
            }

            @Override
            public Entry next() {
                if (!hasNext()) {
                    throw new NoSuchElementException();
                }
                return fetched.next();
            }
        };
    }

    private CompletableFuture<List<Entry>> collect(Scan scan, List<Entry> entries) {
        return scan.firstPage(group, reads).thenCompose(page -> {
            entries.addAll(page.entries());
            return page.rest() == null ? CompletableFuture.completedFuture(entries) : collect(page.rest(), entries);
        });
    }

    private CompletableFuture<ByteString> read(String verb, ByteString key) {
        return group.forKey(key).query(Words.line(verb, key), reads).thenApply(QueryReply::payload);
    }

    /** The first argument is the routing key. */
    private CompletableFuture<ByteString> write(String verb, ByteString... arguments) {
        return group.forKey(arguments[0]).submit(Words.line(verb, arguments)).thenApply(Reply::payload);
    }
}
