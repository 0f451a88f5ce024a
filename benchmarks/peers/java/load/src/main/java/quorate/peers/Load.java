package quorate.peers;

import java.util.Locale;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ThreadLocalRandom;

/** A workload's operation and arrival pattern: `OPERATION:callers|pipeline|rate:NUMBER:SECONDS`. */
record Load(String operation, String arrival, int number, int seconds) {
    /** Precedes the percentage of linearizable reads among puts. */
    private static final String MIXED = "mixed-";

    static Load parse(String text) {
        String[] words = text.split(":");
        return new Load(words[0], words[1], Integer.parseInt(words[2]), Integer.parseInt(words[3]));
    }

    boolean isOpenLoop() {
        return arrival.equals("rate");
    }

    CompletableFuture<Boolean> execute(Client client, String key, byte[] value) {
        try {
            if (operation.startsWith(MIXED)) {
                int readPercent = Integer.parseInt(operation, MIXED.length(), operation.length(), 10);
                return ThreadLocalRandom.current().nextInt(100) < readPercent
                    ? client.get(key, Client.Read.LINEARIZABLE)
                    : client.put(key, value);
            }
            return operation.equals("put")
                ? client.put(key, value)
                : client.get(key, Client.Read.valueOf(operation.toUpperCase(Locale.ROOT)));
        } catch (RuntimeException error) {
            return CompletableFuture.failedFuture(error);
        }
    }
}
