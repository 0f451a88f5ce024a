package io.quorate.client.typed;

import com.google.gson.JsonArray;
import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.google.gson.JsonPrimitive;
import java.math.BigDecimal;
import java.math.MathContext;
import java.math.RoundingMode;
import java.util.List;
import java.util.StringJoiner;
import java.util.TreeSet;
import java.util.regex.Pattern;

/** The canonical encoding of a request, which is the same in every language. */
final class Canonical {
    private static final Pattern INTEGER = Pattern.compile("-?[1-9][0-9]*");
    private static final double PLAIN_MIN = 1e-6;
    private static final double PLAIN_LIMIT = 1e21;

    private Canonical() {}

    /** Writes the method first, and then the arguments in the form of RFC 8785. */
    static String request(JsonObject request) {
        return "{\"method\":" + write(request.get("method")) + ",\"args\":" + write(request.get("args")) + "}";
    }

    private static String write(JsonElement json) {
        if (json instanceof JsonObject object) {
            var members = new StringJoiner(",", "{", "}");
            new TreeSet<>(object.keySet()).forEach(key -> members.add(quote(key) + ":" + write(object.get(key))));
            return members.toString();
        }
        if (json instanceof JsonArray array) {
            var items = new StringJoiner(",", "[", "]");
            array.forEach(item -> items.add(write(item)));
            return items.toString();
        }
        if (json instanceof JsonPrimitive value && !value.isBoolean()) {
            return value.isString() ? quote(value.getAsString()) : number(value.getAsString());
        }
        return json.toString();
    }

    /** Escapes only what JSON requires. Gson always escapes U+2028 and U+2029 too. */
    private static String quote(String text) {
        var out = new StringBuilder("\"");
        for (char c : text.toCharArray()) {
            int escape = "\"\\\b\f\n\r\t".indexOf(c);
            if (escape >= 0) {
                out.append('\\').append("\"\\bfnrt".charAt(escape));
            } else if (c < ' ') {
                out.append(String.format("\\u%04x", (int) c));
            } else {
                out.append(c);
            }
        }
        return out.append('"').toString();
    }

    private static String number(String text) {
        double value = Double.parseDouble(text);
        if (INTEGER.matcher(text).matches() || !Double.isFinite(value)) {
            return text;
        }
        BigDecimal digits = shortest(value).stripTrailingZeros();
        if (value == 0 || PLAIN_MIN <= Math.abs(value) && Math.abs(value) < PLAIN_LIMIT) {
            return digits.toPlainString();
        }
        return digits.toString().replace('E', 'e');
    }

    /** Before Java 19, {@link Double#toString} does not always find the shortest digits. */
    private static BigDecimal shortest(double value) {
        var exact = new BigDecimal(value);
        for (int precision = 1; ; precision++) {
            // At a power of two, the nearest decimal can belong to the next lower double.
            for (RoundingMode mode : List.of(RoundingMode.HALF_EVEN, RoundingMode.UP)) {
                BigDecimal rounded = exact.round(new MathContext(precision, mode));
                if (Double.parseDouble(rounded.toString()) == value) {
                    return rounded;
                }
            }
        }
    }
}
