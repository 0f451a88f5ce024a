package quorate.peers;

import java.util.concurrent.ThreadLocalRandom;

/**
 * The keys and values of a workload. If {@code randomKeys} is positive, keys are drawn uniformly from that many,
 * and every value is random and as long as {@code constant}.
 */
record Dataset(int randomKeys, byte[] constant) {
    String key(int number) {
        return randomKeys > 0 ? "key-" + ThreadLocalRandom.current().nextInt(randomKeys) : LoadGenerator.key(number);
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
