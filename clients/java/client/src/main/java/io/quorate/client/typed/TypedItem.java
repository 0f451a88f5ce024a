package io.quorate.client.typed;

import io.quorate.client.WatchItem;

/** An item of a {@link TypedWatch}: a generated event or snapshot record, or {@link Other}. */
public interface TypedItem {
    /** The watch or its client was closed. */
    TypedItem END = new Other(new WatchItem.End());

    /** A gap, progress, the end, or an event whose topic the generated client does not know. */
    record Other(WatchItem raw) implements TypedItem {}
}
