package quorate.peers;

import java.io.PrintStream;
import java.util.List;
import java.util.Scanner;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.Function;
import java.util.stream.IntStream;
import java.util.stream.Stream;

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
     * Arguments: ADDRESSES VALUE_BYTES [RANDOM_KEYS CLIENTS]. CONNECT creates a client with its own connection.
     * Ends the process, since clients leave threads behind.
     */
    public static void run(String[] arguments, Function<String, Client> connect) {
        PrintStream figures = System.out;
        // Libraries print to it, too.
        System.setOut(System.err);
        try {
            int clients = arguments.length > 3 ? Integer.parseInt(arguments[3]) : 1;
            carryOut(arguments, Stream.generate(() -> connect.apply(arguments[0])).limit(clients).toList(), figures);
            System.exit(0);
        } catch (Exception error) {
            error.printStackTrace();
            System.exit(1);
        }
    }

    private static void carryOut(String[] arguments, List<Client> clients, PrintStream figures) throws Exception {
        byte[] value = "v".repeat(Integer.parseInt(arguments[1])).getBytes();
        Dataset dataset = new Dataset(arguments.length > 2 ? Integer.parseInt(arguments[2]) : 0, value);
        for (Client client : clients) {
            waitUntilReady(client, value);
        }
        CompletableFuture<?>[] puts = IntStream.range(1, KEYS)
            .mapToObj(number -> clients.get(0).put(key(number), value))
            .toArray(CompletableFuture[]::new);
        CompletableFuture.allOf(puts).get(ANSWER_SECONDS, TimeUnit.SECONDS);
        for (Scanner loads = new Scanner(System.in); loads.hasNextLine();) {
            figures.println(new Measurement(clients, Load.parse(loads.nextLine()), dataset).run());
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
