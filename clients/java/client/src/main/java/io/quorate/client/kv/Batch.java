package io.quorate.client.kv;

import com.google.protobuf.ByteString;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;

/** Conditions and writes for {@link Kv#batch}. They run in order, and each sees the earlier writes. Not thread-safe. */
public final class Batch {
    final List<ByteString> commands = new ArrayList<>();
    /** The first key, which selects the range. */
    ByteString key;

    /** Creates an empty batch. */
    public Batch() {}

    /** Requires the key to have this value, or with null, to be missing. */
    public Batch require(ByteString key, ByteString value) {
        return value == null ? add("expect", key) : add("expect", key, value);
    }

    /** Sets the value, and removes the key's expiry. */
    public Batch put(ByteString key, ByteString value) {
        return add("put", key, value);
    }

    /** Sets the value. The key is deleted after {@code ttl}. */
    public Batch put(ByteString key, ByteString value, Duration ttl) {
        return add("put-expiring", key, value, Words.of(ttl));
    }

    /** Deletes the key if it exists. */
    public Batch delete(ByteString key) {
        return add("delete", key);
    }

    Batch add(String verb, ByteString... arguments) {
        if (commands.isEmpty()) {
            key = arguments[0];
        }
        commands.add(Words.line(verb, arguments));
        return this;
    }
}
