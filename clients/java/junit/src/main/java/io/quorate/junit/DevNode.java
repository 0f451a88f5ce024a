package io.quorate.junit;

import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/** A {@code quorate dev} process on a free loopback port, with a temporary data directory. */
final class DevNode {
    private static final long START_SECONDS = 60;
    private static final long STOP_SECONDS = 10;
    private static final Pattern ADDRESS = Pattern.compile("\"address\"\\s*:\\s*\"([^\"]+)\"");

    private Path directory;
    private Process process;

    /** Returns the node's address once it serves requests. Call {@link #stop} even if this fails. */
    String start(String binary) throws IOException, InterruptedException {
        directory = Files.createTempDirectory("quorate-");
        Path log = directory.resolve("node.log");
        // The node exits when its input closes, so it cannot outlive a JVM that was killed.
        var command = new ProcessBuilder(
                binary,
                "dev",
                "--listen",
                "127.0.0.1:0",
                "--folder",
                directory.resolve("data").toString(),
                "--output",
                "json",
                "--stop-with-input");
        try {
            process = command.redirectError(log.toFile()).start();
        } catch (IOException e) {
            throw new IOException("cannot run " + binary + ": add quorate to PATH, or set QUORATE_BINARY", e);
        }
        Matcher address = ADDRESS.matcher(firstLine());
        if (!address.find()) {
            throw new IOException(binary + " dev did not report an address; its log:\n" + Files.readString(log));
        }
        return address.group(1);
    }

    private String firstLine() throws InterruptedException {
        Stream<String> lines = process.inputReader(StandardCharsets.UTF_8).lines();
        try {
            return CompletableFuture.supplyAsync(() -> lines.findFirst().orElse(""), task -> new Thread(task).start())
                    .get(START_SECONDS, TimeUnit.SECONDS);
        } catch (ExecutionException | TimeoutException e) {
            return "";
        }
    }

    void stop() throws IOException, InterruptedException {
        if (process != null) {
            process.destroy();
            if (!process.waitFor(STOP_SECONDS, TimeUnit.SECONDS)) {
                process.destroyForcibly().waitFor();
            }
        }
        if (directory != null) {
            try (Stream<Path> paths = Files.walk(directory)) {
                for (Path path : paths.sorted(Comparator.reverseOrder()).toList()) {
                    Files.delete(path);
                }
            }
        }
    }
}
