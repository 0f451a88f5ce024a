package quorate.peers;

import java.io.Serializable;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;

/** The requests that clients send to the leader. */
final class Request {
    static final String GROUP = "pairs";
    /** The response to a successful put. Any other string is an error. A get responds with bytes. */
    static final String DONE = "";

    private Request() {}

    /** A log command, encoded as one byte of key length, the key, and the value. */
    static final class Put implements Serializable {
        private static final long serialVersionUID = 1;
        final byte[] command;

        Put(String key, byte[] value) {
            byte[] name = key.getBytes(StandardCharsets.UTF_8);
            command = ByteBuffer.allocate(1 + name.length + value.length)
                .put((byte) name.length)
                .put(name)
                .put(value)
                .array();
        }

        /** Reads the key, and leaves the buffer positioned at the value. */
        static String key(ByteBuffer command) {
            byte[] name = new byte[command.get()];
            command.get(name);
            return new String(name, StandardCharsets.UTF_8);
        }

        static byte[] value(ByteBuffer command) {
            byte[] value = new byte[command.remaining()];
            command.get(value);
            return value;
        }
    }

    static final class Get implements Serializable {
        private static final long serialVersionUID = 1;
        final String key;
        /** A {@link Client.Read}. */
        final String read;

        Get(String key, Client.Read read) {
            this.key = key;
            this.read = read.name();
        }
    }
}
