package io.quorate.client.kv;

import io.quorate.client.RejectionException;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.function.Predicate;

/** Interprets the failures of futures. */
final class Failures {
    static final Predicate<String> MISMATCH = text -> text.startsWith("MISMATCH: ");

    private Failures() {}

    static Throwable cause(Throwable error) {
        return error instanceof CompletionException ? error.getCause() : error;
    }

    static boolean rejected(Throwable error, Predicate<String> text) {
        return cause(error) instanceof RejectionException rejection
                && text.test(rejection.payload().toStringUtf8());
    }

    /** Turns a matching rejection into an empty result. */
    static <T> CompletableFuture<Optional<T>> unless(Predicate<String> rejection, CompletableFuture<T> future) {
        return future.thenApply(Optional::of).exceptionally(error -> {
            if (rejected(error, rejection)) {
                return Optional.empty();
            }
            throw new CompletionException(cause(error));
        });
    }

    /** Waits for a call, which has its own timeout, and throws its failure unwrapped. */
    static <T> T await(CompletableFuture<T> future) {
        try {
            return future.join();
        } catch (CompletionException e) {
            throw e.getCause() instanceof RuntimeException cause ? cause : e;
        }
    }
}
