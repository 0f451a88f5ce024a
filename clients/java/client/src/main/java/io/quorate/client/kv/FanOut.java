package io.quorate.client.kv;

import com.google.protobuf.ByteString;
import io.quorate.client.Group;
import io.quorate.client.QueryOptions;
import io.quorate.client.QueryReply;
import io.quorate.client.RangeMap;
import io.quorate.client.Reply;
import io.quorate.client.UnknownOutcomeException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;

/**
 * One operation on a list of keys. The cached range map only groups the keys. A range skips the keys that it does not
 * own, and those are sent again, so an outdated map costs round trips. A rejection does not list the skipped keys, so
 * it fails the rest of its part.
 */
final class FanOut {
    /** The default of {@code events_per_command_max}. Each write emits one event. */
    private static final int REQUEST_ITEMS_MAX = 256;
    /** Half the default of {@code command_bytes_max}. A larger item is sent alone. */
    private static final int REQUEST_BYTES_MAX = 512 << 10;

    private static final ByteString SKIPPED = Words.of("#");

    enum Mode {
        READ,
        WRITE,
        /** A range's items are never divided among requests. */
        CONDITIONAL
    }

    private final Group group;
    private final QueryOptions reads;
    private final Mode mode;
    private final List<Batch> items;
    /** The reply line of each completed item. Concurrent parts write disjoint elements. */
    private final ByteString[] done;

    private Throwable failure;

    FanOut(Group group, QueryOptions reads, Mode mode, List<Batch> items) {
        this.group = group;
        this.reads = reads;
        this.mode = mode;
        this.items = items;
        done = new ByteString[items.size()];
    }

    CompletableFuture<List<Optional<ByteString>>> read() {
        return run().thenApply(ignored -> {
            if (failure != null) {
                throw new CompletionException(failure);
            }
            return Arrays.stream(done).map(Words::optional).toList();
        });
    }

    CompletableFuture<List<Boolean>> write() {
        return run().thenApply(ignored -> {
            List<Boolean> applied =
                    Arrays.stream(done).map(line -> line != null).toList();
            if (failure != null) {
                throw new PartialWriteException(applied, failure);
            }
            return applied;
        });
    }

    private CompletableFuture<Void> run() {
        // With conditions, the grouping decides which items fail together, so it must be recent.
        return (mode == Mode.CONDITIONAL ? group.refreshRangeMap() : group.rangeMap()).thenCompose(this::sendParts);
    }

    private CompletableFuture<Void> sendParts(RangeMap map) {
        Map<String, List<Integer>> parts = new HashMap<>();
        for (int index = 0; index < items.size(); index++) {
            parts.computeIfAbsent(map.rangeOf(items.get(index).key), range -> new ArrayList<>())
                    .add(index);
        }
        return CompletableFuture.allOf(parts.values().stream()
                .map(part -> sendPart(part).exceptionally(this::failed))
                .toArray(CompletableFuture<?>[]::new));
    }

    private synchronized Void failed(Throwable error) {
        if (!Failures.rejected(error, Failures.MISMATCH) && !(failure instanceof UnknownOutcomeException)) {
            failure = Failures.cause(error);
        }
        return null;
    }

    /** Sends one request at a time, which keeps the writes of a key in order. */
    private CompletableFuture<Void> sendPart(List<Integer> part) {
        if (part.isEmpty()) {
            return CompletableFuture.completedFuture(null);
        }
        int length = mode == Mode.CONDITIONAL ? part.size() : requestLength(part);
        List<Integer> sent = part.subList(0, length);
        return send(sent)
                .thenCompose(reply -> sendPart(skipped(sent, Words.lines(reply))))
                .thenCompose(ignored -> sendPart(part.subList(length, part.size())));
    }

    private int requestLength(List<Integer> part) {
        int length = 0;
        for (long bytes = 0; length < Math.min(part.size(), REQUEST_ITEMS_MAX); length++) {
            bytes += items.get(part.get(length)).commands.get(0).size();
            if (bytes > REQUEST_BYTES_MAX) {
                break;
            }
        }
        return Math.max(length, 1);
    }

    private CompletableFuture<ByteString> send(List<Integer> indexes) {
        Group range = group.forKey(items.get(indexes.get(0)).key);
        var request = indexes.stream().map(items::get);
        if (mode == Mode.READ) {
            ByteString[] keys = request.map(item -> item.key).toArray(ByteString[]::new);
            return range.query(Words.line("local-get", keys), reads).thenApply(QueryReply::payload);
        }
        var commands = request.flatMap(item -> item.commands.stream()).toList();
        return range.submit(Words.batch("local-batch", commands)).thenApply(Reply::payload);
    }

    /** Records the completed items, and returns the others. The first selects the range, so it is never skipped. */
    private List<Integer> skipped(List<Integer> sent, List<ByteString> lines) {
        int linesPerItem = items.get(0).commands.size();
        if (lines.size() != sent.size() * linesPerItem || lines.get(0).equals(SKIPPED)) {
            throw Words.malformed();
        }
        for (int i = 0; i < sent.size(); i++) {
            ByteString line = lines.get(i * linesPerItem);
            done[sent.get(i)] = line.equals(SKIPPED) ? null : line;
        }
        return sent.stream().filter(index -> done[index] == null).toList();
    }
}
