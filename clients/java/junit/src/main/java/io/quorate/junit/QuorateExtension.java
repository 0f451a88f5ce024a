package io.quorate.junit;

import io.quorate.client.Group;
import io.quorate.client.QuorateClient;
import io.quorate.v1.GroupLimits;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;

/**
 * Runs a single-node cluster for tests, and deletes its data afterward. With {@code @RegisterExtension} on a static
 * field, the tests of a class share a node. On an instance field, each test instance has its own.
 */
public final class QuorateExtension
        implements BeforeAllCallback, BeforeEachCallback, AfterEachCallback, AfterAllCallback {
    /** Generous, because test machines are often overloaded. */
    private static final Duration TIMEOUT = Duration.ofSeconds(60);

    private final String binary;
    private final AtomicInteger groups = new AtomicInteger();
    /** The ID of the class or test that started the node. Its nested classes and tests share the node. */
    private String owner;

    private DevNode node;
    private String address;
    private QuorateClient client;

    /** Runs the binary that the variable {@code QUORATE_BINARY} names, or else {@code quorate} from the path. */
    public QuorateExtension() {
        String variable = System.getenv("QUORATE_BINARY");
        binary = variable == null || variable.isEmpty() ? "quorate" : variable;
    }

    /** Runs the given {@code quorate} binary. */
    public QuorateExtension(Path binary) {
        this.binary = binary.toAbsolutePath().toString();
    }

    /** Returns the node's address, as {@code HOST:PORT}. */
    public String address() {
        requireRunning();
        return address;
    }

    /** Returns a shared client, which the extension closes. */
    public QuorateClient client() {
        requireRunning();
        return client;
    }

    /** Uploads a compiled plugin, and returns a new, uniquely named group that runs it. */
    public Group deploy(Path component) {
        return deploy(component, GroupLimits.getDefaultInstance());
    }

    /** Like {@link #deploy(Path)}, with limits such as {@code event_retention_ms}. */
    public Group deploy(Path component, GroupLimits limits) {
        String name = "test/group-" + groups.incrementAndGet();
        try {
            client().uploadPlugin(name + "@1", Files.readAllBytes(component)).join();
        } catch (IOException e) {
            throw new UncheckedIOException("cannot read the plugin " + component, e);
        }
        return client.createGroup(name, name + "@1", 1, limits).join();
    }

    @Override
    public void beforeAll(ExtensionContext context) throws IOException, InterruptedException {
        if (owner == null) {
            owner = context.getUniqueId();
            node = new DevNode();
            address = node.start(binary);
            client = QuorateClient.builder(address).timeout(TIMEOUT).build();
        }
    }

    @Override
    public void beforeEach(ExtensionContext context) throws IOException, InterruptedException {
        beforeAll(context);
    }

    @Override
    public void afterEach(ExtensionContext context) throws IOException, InterruptedException {
        afterAll(context);
    }

    @Override
    public void afterAll(ExtensionContext context) throws IOException, InterruptedException {
        if (context.getUniqueId().equals(owner)) {
            owner = null;
            if (client != null) {
                client.close();
                client = null;
            }
            node.stop();
        }
    }

    private void requireRunning() {
        if (client == null) {
            throw new IllegalStateException("the node is not running: annotate the field with @RegisterExtension");
        }
    }
}
