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
 * Writes every key once. Then runs one workload per line of standard input, and prints a line of results for each.
 *
 * <p>src/load/ of this workspace does the same for Rust clients.
 */
public final class LoadGenerator {
    static final int KEYS = 1000;
    private static final long RETRY_TIMEOUT_NANOS = TimeUnit.SECONDS.toNanos(60);
    private static final long RESPONSE_TIMEOUT_SECONDS = 5;
    private static final long RETRY_DELAY_MS = 200;

    private LoadGenerator() {}

    /**
     * Arguments: ADDRESSES VALUE_BYTES [RANDOM_KEYS CLIENTS]. CONNECT creates a client with its own connection.
     * Ends the process, since clients leave threads behind.
     */
    public static void run(String[] arguments, Function<String, Client> connect) {
        PrintStream figures = System.out;
        // Keep the output of libraries out of the results.
        System.setOut(System.err);
        try {
            int clients = arguments.length > 3 ? Integer.parseInt(arguments[3]) : 1;
            runWorkloads(arguments, Stream.generate(() -> connect.apply(arguments[0])).limit(clients).toList(),
                    figures);
            System.exit(0);
        } catch (Exception error) {
            error.printStackTrace();
            System.exit(1);
        }
    }

    private static void runWorkloads(String[] arguments, List<Client> clients, PrintStream figures) throws Exception {
        byte[] value = "v".repeat(Integer.parseInt(arguments[1])).getBytes();
        Dataset dataset = new Dataset(arguments.length > 2 ? Integer.parseInt(arguments[2]) : 0, value);
        for (Client client : clients) {
            write(client, 0, 1, value);
        }
        int keys = Dataset.SHARDED ? dataset.randomKeys() : KEYS;
        for (int first = 0; first < keys; first += KEYS) {
            write(clients.get(0), first, Math.min(first + KEYS, keys), value);
        }
        for (Scanner loads = new Scanner(System.in); loads.hasNextLine();) {
            figures.println(new Measurement(clients, Load.parse(loads.nextLine()), dataset).run());
        }
    }

    /** Writes the keys from {@code first} to before {@code end}. Retries, because there may be no leader yet. */
    private static void write(Client client, int first, int end, byte[] value) throws Exception {
        long start = System.nanoTime();
        Exception last = null;
        while (System.nanoTime() - start < RETRY_TIMEOUT_NANOS) {
            try {
                var puts = IntStream.range(first, end).mapToObj(key -> client.put(Dataset.name(key), value)).toList();
                CompletableFuture.allOf(puts.toArray(CompletableFuture[]::new))
                        .get(RESPONSE_TIMEOUT_SECONDS, TimeUnit.SECONDS);
                if (puts.stream().allMatch(CompletableFuture::join)) {
                    return;
                }
            } catch (RuntimeException | ExecutionException | TimeoutException error) {
                last = error;
            }
            Thread.sleep(RETRY_DELAY_MS);
        }
        throw new TimeoutException("no put succeeded: " + last);
    }
}
