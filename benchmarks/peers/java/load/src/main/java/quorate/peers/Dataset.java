package quorate.peers;

import java.util.concurrent.ThreadLocalRandom;

/**
 * The keys and values of a workload. If {@code randomKeys} is positive, keys are drawn uniformly from that many,
 * and every value is random and as long as {@code constant}.
 */
record Dataset(int randomKeys, byte[] constant) {
    /** Whether the keys are spread over regions. They then have 16 bytes, and all are written before the workload. */
    static final boolean SHARDED = System.getProperty("borders") != null;

    private static final long FIRST_KEY = SHARDED ? 100_000_000_000L : 0;

    static String name(int key) {
        return "key-" + (FIRST_KEY + key);
    }

    String key(int number) {
        return name(randomKeys > 0 ? ThreadLocalRandom.current().nextInt(randomKeys) : number % LoadGenerator.KEYS);
    }

    byte[] value() {
        if (randomKeys == 0) {
            return constant;
        }
        byte[] value = new byte[constant.length];
        ThreadLocalRandom.current().nextBytes(value);
        return value;
    }
}
