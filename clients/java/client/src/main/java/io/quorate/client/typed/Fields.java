package io.quorate.client.typed;

import com.google.gson.JsonNull;
import com.google.gson.JsonObject;

/** The JSON object that a record's {@link Codec} reads or writes. */
public final class Fields {
    final JsonObject json;

    Fields(JsonObject json) {
        this.json = json;
    }

    /** Reads a field. An absent field is decoded like null. */
    public <T> T required(String name, Codec<T> codec) {
        return Mismatch.at("." + name, () -> codec.decode(json.has(name) ? json.get(name) : JsonNull.INSTANCE));
    }

    /** Writes a field. */
    public <T> Fields required(String name, Codec<T> codec, T value) {
        json.add(name, Mismatch.at("." + name, () -> codec.encode(value)));
        return this;
    }

    /** Reads a field, or returns null if it is absent or null. */
    public <T> T optional(String name, Codec<T> codec) {
        return required(name, codec.nullable());
    }

    /** Writes a field unless the value is null. */
    public <T> Fields optional(String name, Codec<T> codec, T value) {
        return value == null ? this : required(name, codec, value);
    }
}
