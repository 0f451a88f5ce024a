package io.quorate.client.typed;

import com.google.gson.Gson;
import com.google.gson.JsonArray;
import com.google.gson.JsonElement;
import com.google.gson.JsonNull;
import com.google.gson.JsonObject;
import com.google.gson.JsonPrimitive;
import com.google.gson.TypeAdapter;
import com.google.gson.stream.JsonReader;
import com.google.gson.stream.JsonToken;
import com.google.protobuf.ByteString;
import java.io.IOException;
import java.io.StringReader;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.time.DateTimeException;
import java.time.Instant;
import java.time.OffsetDateTime;
import java.time.ZoneOffset;
import java.time.format.DateTimeFormatter;
import java.time.format.DateTimeFormatterBuilder;
import java.time.temporal.ChronoUnit;
import java.util.ArrayList;
import java.util.Base64;
import java.util.Collections;
import java.util.EnumSet;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.TreeMap;
import java.util.function.BiFunction;
import java.util.function.Function;
import java.util.regex.Pattern;

/** Converts values to and from the JSON of typed plugins. Codecs are immutable, and use no reflection on records. */
public final class Codec<T> {
    private static final long INTEGER_MAX = (1L << 53) - 1;
    private static final int DECIMAL_CHARS_MAX = 100;
    private static final Pattern PLAIN_NUMBER = Pattern.compile("-?(0|[1-9][0-9]*)(\\.[0-9]+)?");
    private static final DateTimeFormatter MILLISECONDS =
            new DateTimeFormatterBuilder().appendInstant(3).toFormatter();
    // This package uses only the API of Gson 2.8.9, because Spring Boot imposes its own version.
    private static final TypeAdapter<JsonElement> PARSER = new Gson().getAdapter(JsonElement.class);

    /** Any JSON value. Encoding sorts the keys of objects, as {@link #map} does. */
    public static final Codec<JsonElement> JSON =
            new Codec<>(json -> json, value -> sorted(Objects.requireNonNullElse(value, JsonNull.INSTANCE)));

    /** No value. Decoding accepts anything, because a newer plugin may have added a result. */
    public static final Codec<Void> NONE = new Codec<>(json -> null, value -> JsonNull.INSTANCE);

    /** A boolean. */
    public static final Codec<Boolean> BOOLEAN = of(
            "true or false",
            json -> valid(json, json.getAsJsonPrimitive().isBoolean()).getAsBoolean(),
            JsonPrimitive::new);

    /** An integer that every JSON reader represents exactly. */
    public static final Codec<Long> INTEGER = of(
            "an integer with a magnitude below 2^53",
            json -> safe(number(json).getAsBigDecimal().longValueExact()),
            value -> new JsonPrimitive(safe(value)));

    /** A finite number. */
    public static final Codec<Double> FLOAT = of(
            "a finite number", json -> finite(number(json).getAsDouble()), value -> new JsonPrimitive(finite(value)));

    /** Text without unpaired surrogates. */
    public static final Codec<String> TEXT = string("a string of valid Unicode", text -> text, Codec::unicode);

    /** A signed 64-bit integer. */
    public static final Codec<Long> INT64 = string("an int64", text -> Long.valueOf(plain(text)), Object::toString);

    /** An unsigned 64-bit integer. */
    public static final Codec<BigInteger> UINT64 = string(
            "a uint64",
            text -> unsigned(new BigInteger(plain(text))),
            value -> unsigned(value).toString());

    /** A decimal that keeps its trailing zeros. */
    public static final Codec<BigDecimal> DECIMAL = string(
            "a decimal of at most " + DECIMAL_CHARS_MAX + " characters",
            text -> new BigDecimal(plain(text)),
            Codec::formatDecimal);

    /** Bytes, as base64. */
    public static final Codec<ByteString> BYTES = string(
            "bytes",
            text -> ByteString.copyFrom(Base64.getDecoder().decode(text)),
            value -> Base64.getEncoder().encodeToString(value.toByteArray()));

    /** A time, truncated to milliseconds. */
    public static final Codec<Instant> TIME = string(
            "a time in the years 0001 to 9999",
            text -> time(OffsetDateTime.parse(text).toInstant()),
            value -> MILLISECONDS.format(time(value)));

    private final Function<JsonElement, T> decoder;
    private final Function<T, JsonElement> encoder;

    private Codec(Function<JsonElement, T> decoder, Function<T, JsonElement> encoder) {
        this.decoder = decoder;
        this.encoder = encoder;
    }

    /** Returns the codec of a record. Decoding ignores unknown fields. */
    public static <T> Codec<T> record(Function<Fields, T> read, BiFunction<T, Fields, Fields> write) {
        return of(
                "an object",
                json -> read.apply(new Fields(json.getAsJsonObject())),
                value -> write.apply(value, new Fields(new JsonObject())).json);
    }

    /** Returns the codec of a record that is an array in JSON. Its fields are named item0, item1 and so on. */
    public static <T> Codec<T> tuple(Function<Fields, T> read, BiFunction<T, Fields, Fields> write) {
        Codec<T> record = record(read, write);
        return of(
                "an array",
                json -> {
                    var object = new JsonObject();
                    json.getAsJsonArray().forEach(item -> object.add("item" + object.size(), item));
                    return record.decode(object);
                },
                value -> {
                    var array = new JsonArray();
                    record.encode(value).getAsJsonObject().entrySet().forEach(field -> array.add(field.getValue()));
                    return array;
                });
    }

    /** Returns the codec of an enum. Unknown values are decoded as {@code unrecognized}, which cannot be encoded. */
    public static <E extends Enum<E>> Codec<E> enumeration(E unrecognized, Function<E, String> name) {
        var known = new HashMap<String, E>();
        EnumSet.complementOf(EnumSet.of(unrecognized)).forEach(value -> known.put(name.apply(value), value));
        return string(
                "a known enum value",
                text -> known.getOrDefault(text, unrecognized),
                value -> name.apply(valid(value, value != unrecognized)));
    }

    /** Returns a codec that also accepts null. */
    public Codec<T> nullable() {
        return new Codec<>(
                json -> json.isJsonNull() ? null : decode(json),
                value -> value == null ? JsonNull.INSTANCE : encode(value));
    }

    /** Returns the codec of lists of this type. Decoded lists are unmodifiable. */
    public Codec<List<T>> list() {
        return of(
                "an array",
                json -> {
                    var list = new ArrayList<T>();
                    for (JsonElement item : json.getAsJsonArray()) {
                        list.add(Mismatch.at("[" + list.size() + "]", () -> decode(item)));
                    }
                    return Collections.unmodifiableList(list);
                },
                list -> {
                    var array = new JsonArray();
                    for (T item : list) {
                        array.add(Mismatch.<JsonElement>at("[" + array.size() + "]", () -> encode(item)));
                    }
                    return array;
                });
    }

    /** Returns the codec of maps of this type. It sorts the keys, because an idempotent retry needs equal bytes. */
    public Codec<Map<String, T>> map() {
        return of(
                "an object with valid keys",
                json -> {
                    var map = new LinkedHashMap<String, T>();
                    var fields = new Fields(json.getAsJsonObject());
                    fields.json.keySet().forEach(key -> map.put(key, fields.required(key, this)));
                    return Collections.unmodifiableMap(map);
                },
                map -> {
                    var fields = new Fields(new JsonObject());
                    new TreeMap<>(map).forEach((key, item) -> fields.required(unicode(key), this, item));
                    return fields.json;
                });
    }

    /** Returns a value's JSON, or throws an {@link IllegalArgumentException} that names the invalid field. */
    public JsonElement encode(T value) {
        return encoder.apply(value);
    }

    /** Returns the value of JSON, or throws an {@link IllegalArgumentException} that names the invalid field. */
    public T decode(JsonElement json) {
        return decoder.apply(json);
    }

    /** Decodes a plugin's payload, or throws a {@link DecodeException} about {@code what}. */
    T parse(ByteString payload, String what) {
        try {
            // Unlike Gson's parsing methods, an adapter leaves the reader strict.
            var reader = new JsonReader(new StringReader(payload.toStringUtf8()));
            JsonElement json = PARSER.read(reader);
            if (reader.peek() != JsonToken.END_DOCUMENT) {
                throw new Mismatch("JSON");
            }
            return decode(json);
        } catch (IOException | Mismatch e) {
            throw new DecodeException(what, e instanceof Mismatch ? e.getMessage() : "expected JSON", payload);
        }
    }

    private static <T> Codec<T> of(
            String expected, Function<JsonElement, T> decoder, Function<T, JsonElement> encoder) {
        return new Codec<>(expecting(expected, decoder), expecting(expected, encoder));
    }

    /** Reports null, and the various failures of Gson's accessors and the JDK's parsers, as a mismatch. */
    private static <A, B> Function<A, B> expecting(String expected, Function<A, B> convert) {
        return value -> {
            try {
                return convert.apply(valid(value, value != null));
            } catch (IllegalArgumentException | IllegalStateException | ArithmeticException | DateTimeException e) {
                throw e instanceof Mismatch ? e : new Mismatch(expected);
            }
        };
    }

    private static <T> Codec<T> string(String expected, Function<String, T> parse, Function<T, String> format) {
        return of(
                expected,
                json -> parse.apply(
                        valid(json, json.getAsJsonPrimitive().isString()).getAsString()),
                value -> new JsonPrimitive(format.apply(value)));
    }

    private static <V> V valid(V value, boolean condition) {
        if (!condition) {
            throw new IllegalArgumentException();
        }
        return value;
    }

    private static JsonElement sorted(JsonElement json) {
        if (json instanceof JsonObject object) {
            var members = new HashMap<String, JsonElement>();
            object.entrySet().forEach(member -> members.put(member.getKey(), member.getValue()));
            return JSON.map().encode(members);
        }
        if (json instanceof JsonArray array) {
            var items = new ArrayList<JsonElement>();
            array.forEach(items::add);
            return JSON.list().encode(items);
        }
        return json;
    }

    private static JsonElement number(JsonElement json) {
        return valid(json, json.getAsJsonPrimitive().isNumber());
    }

    private static long safe(long value) {
        return valid(value, -INTEGER_MAX <= value && value <= INTEGER_MAX);
    }

    private static double finite(double value) {
        return valid(value, Double.isFinite(value));
    }

    private static BigInteger unsigned(BigInteger value) {
        return valid(value, value.signum() >= 0 && value.bitLength() <= Long.SIZE);
    }

    private static String plain(String text) {
        return valid(
                text,
                text.length() <= DECIMAL_CHARS_MAX && PLAIN_NUMBER.matcher(text).matches());
    }

    /** Checks the scale first, because a huge exponent would expand to gigabytes. */
    private static String formatDecimal(BigDecimal value) {
        return plain(
                valid(value, Math.absExact(value.scale()) <= DECIMAL_CHARS_MAX).toPlainString());
    }

    private static String unicode(String text) {
        return valid(text, text.codePoints().noneMatch(c -> Character.getType(c) == Character.SURROGATE));
    }

    private static Instant time(Instant value) {
        int year = value.atOffset(ZoneOffset.UTC).getYear();
        return valid(value, 1 <= year && year <= 9999).truncatedTo(ChronoUnit.MILLIS);
    }
}
