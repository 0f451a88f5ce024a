package quorate.peers;

import java.io.PrintStream;
import java.util.Scanner;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.Function;
import java.util.stream.IntStream;

/**
 * Puts every key once, then carries out the load that each line of its standard input names, and prints a
 * line of figures for it.
 *
 * <p>It does what src/load/ of this workspace does for clients in Rust.
 */
public final class LoadGenerator {
    static final int KEYS = 1000;
    private static final long PATIENCE_NANOS = TimeUnit.SECONDS.toNanos(60);
    private static final long ANSWER_SECONDS = 5;
    private static final long PAUSE_MS = 200;

    private LoadGenerator() {}

    /**
     * Arguments: ADDRESSES VALUE_BYTES. CONNECT makes a client of the addresses. Ends the process,
     * since clients leave threads behind.
     */
    public static void run(String[] arguments, Function<String, Client> connect) {
        PrintStream figures = System.out;
        // Libraries print to it, too.
        System.setOut(System.err);
        try {
            carryOut(arguments, connect.apply(arguments[0]), figures);
            System.exit(0);
        } catch (Exception error) {
            error.printStackTrace();
            System.exit(1);
        }
    }

    private static void carryOut(String[] arguments, Client client, PrintStream figures) throws Exception {
        byte[] value = "v".repeat(Integer.parseInt(arguments[1])).getBytes();
        waitUntilReady(client, value);
        CompletableFuture<?>[] puts = IntStream.range(1, KEYS)
            .mapToObj(number -> client.put(key(number), value))
            .toArray(CompletableFuture[]::new);
        CompletableFuture.allOf(puts).get(ANSWER_SECONDS, TimeUnit.SECONDS);
        for (Scanner loads = new Scanner(System.in); loads.hasNextLine();) {
            figures.println(new Measurement(client, Load.parse(loads.nextLine()), value).run());
        }
    }

    static String key(int number) {
        return "key-" + number % KEYS;
    }

    /** Until a put is done: there may be no leader yet. */
    private static void waitUntilReady(Client client, byte[] value) throws Exception {
        long begun = System.nanoTime();
        Exception last = null;
        while (System.nanoTime() - begun < PATIENCE_NANOS) {
            try {
                if (client.put(key(0), value).get(ANSWER_SECONDS, TimeUnit.SECONDS)) {
                    return;
                }
            } catch (RuntimeException | ExecutionException | TimeoutException error) {
                last = error;
            }
            Thread.sleep(PAUSE_MS);
        }
        throw new TimeoutException("no put succeeded: " + last);
    }
}
