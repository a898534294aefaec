package adapter;

import java.io.File;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.time.Duration;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.regex.Pattern;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;

/**
 * Runs the pending tests that no other worker has claimed, and appends their results to {@code results.tsv}.
 *
 * <p>Usage: {@code TestWorker RUN_DIRECTORY NODE_LAUNCHER_COMMAND...}
 *
 * <p>The worker exits early after a test that hangs or leaves clients behind. workers.py then starts a new one.
 */
public final class TestWorker implements TestExecutionListener {
    private static final int EXIT_RESTART = 75;
    private static final Duration TEST_TIMEOUT = Duration.ofSeconds(180);
    private static final Pattern CLIENT_THREAD =
        Pattern.compile("(kafka-(admin|producer|coordinator)|consumer_background|daemon-).*");

    private final Path directory;
    private final Thread testThread = Thread.currentThread();
    private final ProcessHandle parent = ProcessHandle.current().parent().orElseThrow();
    /** Null between tests. */
    private RunningTest running;

    private TestWorker(Path directory) {
        this.directory = directory;
    }

    public static void main(String[] args) throws IOException {
        NodeLauncher.start(List.of(args).subList(1, args.length));
        new TestWorker(Path.of(args[0])).runPendingTests();
        Runtime.getRuntime().halt(0); // Tests leave threads behind.
    }

    private void runPendingTests() throws IOException {
        RunningTest.begin("class-setup", directory.resolve("logs")); // for nodes that start before the first test
        Executors.newSingleThreadScheduledExecutor().scheduleAtFixedRate(this::checkTimeout, 1, 1, TimeUnit.SECONDS);
        Map<String, List<String>> testsByClass = new LinkedHashMap<>();
        for (String name : Files.readAllLines(directory.resolve("pending.txt"))) {
            testsByClass.computeIfAbsent(name.split("#")[0], className -> new ArrayList<>()).add(name);
        }
        testsByClass.forEach((className, tests) -> {
            if (tests.stream().anyMatch(name -> !claimOf(name).exists())) {
                TestLauncher.execute(className, name -> tests.contains(name) && claimOf(name).mkdir(), this);
            }
        });
    }

    /** A worker claims a test by creating this directory, which only one worker can do. */
    private File claimOf(String test) {
        return directory.resolve("claims").resolve(test).toFile();
    }

    @Override
    public synchronized void executionStarted(TestIdentifier test) {
        if (test.isTest()) {
            running = RunningTest.begin(TestLauncher.testName(test.getUniqueId()), directory.resolve("logs"));
            System.out.println("=== " + running.name + ": " + test.getDisplayName());
        }
    }

    @Override
    public synchronized void executionFinished(TestIdentifier test, TestExecutionResult result) {
        Throwable error = result.getThrowable().orElse(null);
        if (!test.isTest()) {
            if (error != null) {
                error.printStackTrace();
            }
            return;
        }
        boolean hasPassed = finish(error, result.getStatus() == TestExecutionResult.Status.ABORTED);
        if (!hasPassed && hasClientThreads()) {
            Runtime.getRuntime().halt(EXIT_RESTART); // The clients would connect to the nodes of later tests.
        }
    }

    private synchronized void checkTimeout() {
        if (!parent.isAlive()) {
            Runtime.getRuntime().halt(1);
        }
        if (running != null && running.elapsed().compareTo(TEST_TIMEOUT) > 0) {
            Throwable error = new TimeoutException("still running after " + TEST_TIMEOUT.toSeconds() + " s");
            error.setStackTrace(testThread.getStackTrace());
            finish(error, false);
            Runtime.getRuntime().halt(EXIT_RESTART);
        }
    }

    /** Records the result of the running test, and returns whether it has passed. */
    private boolean finish(Throwable error, boolean isAborted) {
        try {
            RunningTest.Result result = running.finish(error, isAborted);
            String line = String.format(Locale.ROOT, "%s\t%s\t%.2f\t%.600s\n",
                running.name, result.status(), running.elapsed().toMillis() / 1000.0,
                result.message().replaceAll("\\s+", " ").strip());
            Files.writeString(
                directory.resolve("results.tsv"), line, StandardOpenOption.CREATE, StandardOpenOption.APPEND);
            running = null;
            return result.status().equals("passed");
        } catch (IOException problem) {
            throw new UncheckedIOException(problem);
        }
    }

    private static boolean hasClientThreads() {
        return Thread.getAllStackTraces().keySet().stream()
            .anyMatch(thread -> CLIENT_THREAD.matcher(thread.getName()).matches());
    }
}
