package io.quorate.acceptance;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.gson.JsonParser;
import generated.Awkward;
import generated.Probe;
import io.quorate.client.QuorateClient;
import io.quorate.junit.QuorateExtension;
import java.io.IOException;
import java.net.InetAddress;
import java.net.Proxy;
import java.net.ProxySelector;
import java.net.ServerSocket;
import java.net.SocketAddress;
import java.net.URI;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Enumeration;
import java.util.List;
import java.util.function.BiFunction;
import java.util.function.UnaryOperator;
import java.util.stream.Stream;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.RegisterExtension;

/** The class paths and networks that frameworks, packagers and deployments impose. */
@Timeout(value = 120, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class EnvironmentTest {
    @RegisterExtension
    static final QuorateExtension QUORATE = new QuorateExtension();

    private static String group;

    @BeforeAll
    static void deploy() {
        group = QUORATE.deploy(Support.COUNTER.resolveSibling("probe-rust.wasm"))
                .name();
    }

    /** Calls the probe through a generated client, in whichever class loader defines this class. */
    public static final class Application implements BiFunction<String, String, String> {
        @Override
        public String apply(String address, String name) {
            var shapes =
                    JsonParser.parseString("{nullable: null, any: [{}], nested: [a, ['2026-01-02T03:04:05Z', '']]}");
            Awkward.Shapes.CODEC.encode(Awkward.Shapes.CODEC.decode(shapes));
            try (var client = QuorateClient.builder(address).build()) {
                var values = Probe.Values.builder().text("hello").build();
                return new Probe(client.group(name)).echo(values).join().text();
            }
        }
    }

    @Test
    void worksWithTheGsonOfSpringBoot() throws Exception {
        assertEquals("hello", runIsolated(List.of(Path.of("target/old/gson.jar")), files -> files));
    }

    /** By default, a shaded JAR keeps one of the service files that have the same name. */
    @Test
    void worksWithUnmergedServiceFiles() throws Exception {
        assertEquals(
                "hello",
                runIsolated(
                        List.of(),
                        files -> files.stream()
                                .filter(file -> !file.getPath().contains("grpc-core"))
                                .toList()));
    }

    @Test
    void namesMissingServiceFiles() {
        var error = assertThrows(RuntimeException.class, () -> runIsolated(List.of(), files -> List.of()));
        assertTrue(error.getMessage().contains("ServicesResourceTransformer"), error.getMessage());
    }

    /** The name is in src/test/hosts. */
    @Test
    void acceptsAnUnderscoreInAHostName() {
        assertEquals("hello", new Application().apply(QUORATE.address().replace("127.0.0.1", "node_1"), group));
    }

    @Test
    void usesAProxyOnlyOnRequest() throws IOException {
        ProxySelector original = ProxySelector.getDefault();
        try (var proxy = new ServerSocket(0, 0, InetAddress.getLoopbackAddress())) {
            proxy.setSoTimeout(10_000);
            ProxySelector.setDefault(new ProxySelector() {
                @Override
                public List<Proxy> select(URI uri) {
                    return List.of(new Proxy(Proxy.Type.HTTP, proxy.getLocalSocketAddress()));
                }

                @Override
                public void connectFailed(URI uri, SocketAddress address, IOException error) {}
            });
            assertEquals("hello", new Application().apply(QUORATE.address(), group));
            try (var client =
                    QuorateClient.builder(QUORATE.address()).useProxy(true).build()) {
                var query = client.group(group).query("");
                try (var connection = proxy.accept()) {
                    String expected = "CONNECT " + QUORATE.address();
                    byte[] start = connection.getInputStream().readNBytes(expected.length());
                    assertEquals(expected, new String(start, StandardCharsets.US_ASCII));
                    assertFalse(query.isDone());
                }
            }
        } finally {
            ProxySelector.setDefault(original);
        }
    }

    /** Runs the application with some JARs in front of its class path, and a selection of each kind of service file. */
    @SuppressWarnings("unchecked")
    private static String runIsolated(List<Path> first, UnaryOperator<List<URL>> services) throws Exception {
        var urls = new ArrayList<URL>();
        try (Stream<Path> jars = Files.list(Path.of("target/dependency"))) {
            var paths = new ArrayList<>(first);
            paths.addAll(jars.toList());
            paths.add(Path.of("target/test-classes"));
            for (Path path : paths) {
                urls.add(path.toRealPath().toUri().toURL());
            }
        }
        // The loader stays open, because gRPC's threads load classes while they shut down.
        var loader = new URLClassLoader(urls.toArray(URL[]::new), ClassLoader.getPlatformClassLoader()) {
            @Override
            public Enumeration<URL> findResources(String name) throws IOException {
                List<URL> files = Collections.list(super.findResources(name));
                return Collections.enumeration(name.startsWith("META-INF/services/") ? services.apply(files) : files);
            }
        };
        Object application =
                loader.loadClass(Application.class.getName()).getConstructor().newInstance();
        ClassLoader original = Thread.currentThread().getContextClassLoader();
        Thread.currentThread().setContextClassLoader(loader);
        try {
            return ((BiFunction<String, String, String>) application).apply(QUORATE.address(), group);
        } finally {
            Thread.currentThread().setContextClassLoader(original);
        }
    }
}
