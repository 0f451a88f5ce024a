package io.quorate.client.typed;

import java.util.function.Supplier;

/** A value does not fit its codec. The exception collects the value's path as it propagates. */
final class Mismatch extends IllegalArgumentException {
    private static final long serialVersionUID = 1;

    private String path = "";

    Mismatch(String expected) {
        super("expected " + expected);
    }

    /** Converts the part of a value at a step such as {@code .name} or {@code [2]}. */
    static <T> T at(String step, Supplier<T> convert) {
        try {
            return convert.get();
        } catch (Mismatch e) {
            e.path = String.format("%.64s%s", step, e.path);
            throw e;
        }
    }

    @Override
    public String getMessage() {
        return (path.isEmpty() ? "" : path.replaceFirst("^\\.", "") + ": ") + super.getMessage();
    }
}
