package adapter;

import java.io.File;
import java.io.IOException;
import java.io.PrintWriter;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentSkipListSet;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.kafka.common.utils.Utils;

/** Collects what the adapter learns during one test, and turns it into the test's result. */
final class RunningTest {
    /** The status is one of those in results.py. */
    record Result(String status, String message) { }

    /** A node logs the last two when it replaces a child process that has died. */
    private static final List<String> CRASH_TEXTS =
        List.of("Traceback (most recent", "and is being restarted", "and will be restarted");

    private static volatile RunningTest current;

    final String name;
    /** Holds the nodes' settings and logs. It is kept unless the test passes. */
    final Path logDirectory;
    /** The SCRAM users with which the test has formatted its cluster, or null. */
    volatile List<String> scramUsers;

    private final long startNs = System.nanoTime();
    private final Set<String> notes = new ConcurrentSkipListSet<>();
    private final AtomicReference<String> notApplicableReason = new AtomicReference<>();
    private final AtomicReference<Throwable> deferredFailure = new AtomicReference<>();
    private final AtomicReference<String> nodeCrash = new AtomicReference<>();

    private RunningTest(String name, Path logDirectory) {
        this.name = name;
        this.logDirectory = logDirectory;
    }

    static RunningTest begin(String name, Path logs) {
        current = new RunningTest(name, logs.resolve(name));
        return current;
    }

    static RunningTest current() {
        return current;
    }

    /** Records in the result that the test did not get exactly what it asked for. */
    static void note(String text) {
        current.notes.add(text);
    }

    /** Returns what to throw when a test needs Kafka's JVM. It is an Error, so that retry loops do not catch it. */
    static Error notApplicable(String reason) {
        current.notApplicableReason.compareAndSet(null, reason);
        return stoppingError("not applicable: " + reason);
    }

    /** Returns what to throw when a test needs a feature of Kafka that Blumfeld does not have. */
    static Error unsupported(String feature) {
        note("lacks " + feature);
        return stoppingError("Blumfeld lacks " + feature);
    }

    /** The test must not pass if it catches the error, or if the error only ends another thread. */
    private static Error stoppingError(String message) {
        Error error = new Error(message);
        failLater(error);
        return error;
    }

    /** Lets the test continue. It fails with this error at its end, unless it fails with another one. */
    static void failLater(Throwable error) {
        current.deferredFailure.compareAndSet(null, error);
    }

    static void reportNodeCrash(String description) {
        current.nodeCrash.compareAndSet(null, description);
    }

    Duration elapsed() {
        return Duration.ofNanos(System.nanoTime() - startNs);
    }

    /** {@code thrown} is null if JUnit saw no failure. JUnit aborts a test whose assumption does not hold. */
    Result finish(Throwable thrown, boolean isAborted) throws IOException {
        Throwable error = thrown != null ? thrown : deferredFailure.get();
        findCrashesInLogs();
        if (error != null) {
            try (var out = new PrintWriter(Files.createDirectories(logDirectory).resolve("failure.txt").toFile())) {
                error.printStackTrace(out);
            }
        }
        String prefix = notes.isEmpty() ? "" : notes + " ";
        if (nodeCrash.get() != null) {
            return new Result("node-crashed", prefix + nodeCrash.get());
        }
        if (error == null) {
            Utils.delete(logDirectory.toFile());
            return new Result("passed", prefix);
        }
        if (notApplicableReason.get() != null) {
            return new Result("not-applicable", prefix + notApplicableReason.get());
        }
        String withoutPackages = error.toString().replaceAll("\\b([a-z][a-z0-9]*\\.)+(?=[A-Z])", "");
        return new Result(isAborted ? "not-applicable" : "failed", prefix + withoutPackages);
    }

    private void findCrashesInLogs() throws IOException {
        if (!Files.isDirectory(logDirectory)) {
            return;
        }
        for (File log : logDirectory.toFile().listFiles()) {
            Files.readString(log.toPath(), StandardCharsets.ISO_8859_1).lines()
                .filter(line -> CRASH_TEXTS.stream().anyMatch(line::contains))
                .findFirst()
                .ifPresent(line -> nodeCrash.compareAndSet(null, log.getName() + " has: " + line));
        }
    }
}
