package io.quorate.client.kv;

import com.google.protobuf.ByteString;
import io.quorate.client.Group;
import io.quorate.client.QueryOptions;
import io.quorate.client.QueryReply;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;

/** The keys and the direction of a scan. Immutable. Hashed groups cannot be scanned. */
public final class Scan {
    private static final int DEFAULT_PAGE_SIZE = 500;

    private final ByteString start;
    private final ByteString end;
    private final boolean reversed;
    private final boolean values;
    private final int pageSize;

    /** Some entries, and the scan of the remaining keys, which is null after the last page. */
    record Page(List<Kv.Entry> entries, Scan rest) {}

    private Scan(ByteString start, ByteString end, boolean reversed, boolean values, int pageSize) {
        this.start = start;
        this.end = end;
        this.reversed = reversed;
        this.values = values;
        this.pageSize = pageSize;
    }

    /** Selects all keys. */
    public static Scan all() {
        return between(ByteString.EMPTY, ByteString.EMPTY);
    }

    /** Selects the keys from {@code start} up to, but not including, {@code end}. An empty end is unbounded. */
    public static Scan between(ByteString start, ByteString end) {
        return new Scan(start, end, false, true, DEFAULT_PAGE_SIZE);
    }

    /** Selects the keys that start with the prefix. */
    public static Scan prefix(ByteString prefix) {
        byte[] end = prefix.toByteArray();
        int length = end.length;
        while (length > 0 && ++end[length - 1] == 0) {
            length--;
        }
        return between(prefix, ByteString.copyFrom(end, 0, length));
    }

    /** Returns the same keys in descending order. */
    public Scan reversed() {
        return new Scan(start, end, true, values, pageSize);
    }

    /** Returns every key with an empty value. */
    public Scan keysOnly() {
        return new Scan(start, end, reversed, false, pageSize);
    }

    /** Sets the number of entries per request, from 1 to 1,000. The default is 500. */
    public Scan pageSize(int entries) {
        return new Scan(start, end, reversed, values, entries);
    }

    CompletableFuture<Page> firstPage(Group group, QueryOptions reads) {
        ByteString query = Words.line(reversed ? "reverse-range" : "range", start, end, Words.of(pageSize));
        Group range = reversed ? group.beforeKey(end) : group.forKey(start);
        return range.query(values ? query : query.concat(Words.of(" keys")), reads)
                .thenApply(this::decode);
    }

    /** Continues at the key in the reply. A border of the cached map could skip keys after a merge. */
    private Page decode(QueryReply reply) {
        List<Kv.Entry> entries = new ArrayList<>();
        for (ByteString line : Words.lines(reply.payload())) {
            ByteString next = Words.continuation(line).orElse(null);
            if (next != null) {
                return new Page(
                        entries, new Scan(reversed ? start : next, reversed ? next : end, reversed, values, pageSize));
            }
            if (!line.isEmpty()) {
                List<ByteString> words = Words.exactly(values ? 2 : 1, line);
                entries.add(new Kv.Entry(words.get(0), values ? words.get(1) : ByteString.EMPTY));
            }
        }
        return new Page(entries, null);
    }
}
