package io.quorate.client.typed;

import io.quorate.client.RejectionException;

/** A typed plugin rejected a call. A generated client has a subclass for each of the plugin's own codes. */
public class TypedRejectionException extends RejectionException {
    private static final long serialVersionUID = 1;

    private final String code;
    private final String message;

    /** Decodes a rejection, or throws {@link DecodeException} if it is not from a typed plugin. */
    protected TypedRejectionException(RejectionException rejection) {
        super(rejection);
        code = field(rejection, "code", Codec.TEXT);
        message = field(rejection, "message", Codec.TEXT);
    }

    /** Returns the code, such as {@code INVALID_ARGUMENTS}. */
    public final String code() {
        return code;
    }

    /** Returns the plugin's message, without the code. */
    public final String message() {
        return message;
    }

    /** Returns the data, or throws {@link DecodeException} if it does not fit. {@link Codec#JSON} always fits. */
    public final <T> T data(Codec<T> codec) {
        return field(this, "data", codec);
    }

    @Override
    public String getMessage() {
        return code + ": " + message;
    }

    private static <T> T field(RejectionException rejection, String name, Codec<T> codec) {
        return Codec.record(in -> in.required(name, codec), (value, out) -> out.required(name, codec, value))
                .parse(rejection.payload(), "a rejection");
    }
}
