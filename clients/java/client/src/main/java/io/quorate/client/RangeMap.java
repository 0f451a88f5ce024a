package io.quorate.client;

import com.google.protobuf.ByteString;
import io.quorate.v1.ListRangesResponse;
import io.quorate.v1.Partitioning;
import io.quorate.v1.Range;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Predicate;

/**
 * An immutable view of which range owns which keys. An unsharded group is one range with the group's name.
 *
 * <p>The map covers every key, but may be out of date. Use it to group or parallelize calls, and never for correctness.
 */
public final class RangeMap {
    private static final int HASH_BYTES = 8;
    private static final Comparator<ByteString> ORDER = ByteString.unsignedLexicographicalComparator();

    private record Interval(ByteString start, String name) {}

    /** Null if the group is not sharded. */
    private final Partitioning partitioning;
    /** Each ends where the next one starts. */
    private final List<Interval> intervals;

    private RangeMap(Partitioning partitioning, List<Interval> intervals) {
        this.partitioning = partitioning;
        this.intervals = intervals;
    }

    static RangeMap unsharded(String group) {
        return new RangeMap(null, List.of(new Interval(ByteString.EMPTY, group)));
    }

    /** Returns nothing if the partitioning is unknown, or the ranges do not start at the lowest position. */
    static Optional<RangeMap> of(String group, ListRangesResponse listed) {
        if (!listed.hasSharding()) {
            return Optional.of(unsharded(group));
        }
        List<Interval> owners = listed.getRangesList().stream()
                .filter(Range::hasBounds)
                .map(range -> new Interval(range.getBounds().getStart(), range.getName()))
                .toList();
        var map = new RangeMap(listed.getSharding().getPartitioning(), owners);
        boolean known = map.hashed() || map.partitioning == Partitioning.PARTITIONING_ORDERED;
        return known && !owners.isEmpty() && owners.get(0).start.isEmpty() ? Optional.of(map) : Optional.empty();
    }

    /** Whether a name has the form {@code tenant/name:ID}. */
    static boolean isRange(String name) {
        return name.indexOf(':') >= 0;
    }

    /** Returns whether the group is sharded. */
    public boolean sharded() {
        return partitioning != null;
    }

    /** Returns whether ranges own intervals of key hashes, and not of keys. */
    public boolean hashed() {
        return partitioning == Partitioning.PARTITIONING_HASHED;
    }

    /** Returns the name of the range that owns a key. */
    public String rangeOf(ByteString key) {
        return intervals.get(index(isBelow(key, false))).name;
    }

    /** Returns the names of the ranges, ordered by position. */
    public List<String> names() {
        return intervals.stream().map(Interval::name).toList();
    }

    String owner(RoutingKey key) {
        return intervals.get(index(isBelow(key.bytes(), key.before()))).name;
    }

    /** Applies the redirect in an error's metadata. Returns this map if there is nothing to learn. */
    RangeMap redirected(RoutingKey key, String refusedBy, Map<String, String> metadata) {
        // A node omits a very long end. The neighbor then gets the whole interval, and refuses the rest.
        String hex = metadata.getOrDefault("range_end", "");
        String neighbor = metadata.get("neighbor");
        boolean valid = hex.length() % 2 == 0 && hex.chars().allMatch(HexFormat::isHexDigit);
        if (!sharded() || !valid || neighbor == null) {
            return this;
        }
        ByteString end = ByteString.fromHex(hex);
        Predicate<ByteString> isBelow = isBelow(key.bytes(), key.before());
        int index = index(isBelow);
        Interval refused = intervals.get(index);
        if (!refused.name.equals(refusedBy) || isBelow.test(end)) {
            return this;
        }
        var changed = new ArrayList<>(intervals);
        if (ORDER.compare(end, refused.start) > 0) {
            changed.add(++index, new Interval(end, neighbor));
        } else {
            changed.set(index, new Interval(refused.start, neighbor));
        }
        if (index + 1 < changed.size() && changed.get(index + 1).name.equals(neighbor)) {
            changed.remove(index + 1);
        }
        return new RangeMap(partitioning, changed);
    }

    private int index(Predicate<ByteString> isBelow) {
        int low = 0;
        int high = intervals.size();
        while (high - low > 1) {
            int middle = (low + high) >>> 1;
            if (isBelow.test(intervals.get(middle).start)) {
                high = middle;
            } else {
                low = middle;
            }
        }
        return low;
    }

    /** Returns a test of whether the selected position lies below a border. */
    private Predicate<ByteString> isBelow(ByteString key, boolean before) {
        ByteString position = hashed() ? hash(key).concat(key) : key;
        return before
                ? border -> !key.isEmpty() && ORDER.compare(position, border) <= 0
                : border -> ORDER.compare(position, border) < 0;
    }

    private static ByteString hash(ByteString key) {
        try {
            return ByteString.copyFrom(MessageDigest.getInstance("SHA-256").digest(key.toByteArray()), 0, HASH_BYTES);
        } catch (NoSuchAlgorithmException e) {
            throw new IllegalStateException("every Java platform must provide SHA-256", e);
        }
    }
}
