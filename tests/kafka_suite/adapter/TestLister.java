package adapter;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.function.Predicate;
import java.util.jar.JarFile;
import javassist.ClassPool;
import javassist.CtClass;
import javassist.Modifier;
import javassist.NotFoundException;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;

/**
 * Lists the tests that start a cluster, without running them.
 *
 * <p>Usage: {@code TestLister OUTPUT_FILE MODULE=JAR...}
 */
public final class TestLister implements TestExecutionListener {
    /** A class starts a cluster if it, or a superclass, refers to one of these. */
    private static final List<String> HARNESSES = List.of(
        TestLauncher.TEST_KIT + "api.ClusterTest",
        TestLauncher.TEST_KIT + "ClusterInstance",
        TestLauncher.TEST_KIT + "KafkaClusterTestKit",
        "kafka.server.QuorumTestHarness");
    /** This class cannot be loaded without the jars of a mock OAuth server. Any other such class fails the listing. */
    private static final String OMITTED_CLASS = "integration.kafka.api.ClientOAuthIntegrationTest";

    private static volatile boolean isIncomplete;

    public static void main(String[] args) throws Exception {
        List<String> names = new ArrayList<>();
        Predicate<String> recordAndSkip = name -> {
            names.add(name);
            return false;
        };
        for (String argument : List.of(args).subList(1, args.length)) {
            String[] moduleAndJar = argument.split("=", 2);
            for (String javaName : testClasses(moduleAndJar[1])) {
                CtClass type = ClassPool.getDefault().get(javaName);
                if (!Modifier.isAbstract(type.getModifiers()) && usesHarness(type) && !javaName.equals(OMITTED_CLASS)) {
                    String className = TestLauncher.className(moduleAndJar[0], javaName);
                    TestLauncher.execute(className, recordAndSkip, new TestLister());
                }
            }
        }
        Files.write(Path.of(args[0]), names);
        Runtime.getRuntime().halt(isIncomplete ? 1 : 0); // Static initializers of the tests may have started threads.
    }

    @Override
    public void executionFinished(TestIdentifier test, TestExecutionResult result) {
        if (result.getStatus() == TestExecutionResult.Status.FAILED) {
            System.out.println("cannot list " + test.getUniqueId() + ": " + result.getThrowable().orElse(null));
            isIncomplete = true;
        }
    }

    private static List<String> testClasses(String jarPath) throws IOException {
        try (JarFile jar = new JarFile(jarPath)) {
            return jar.stream()
                .map(entry -> entry.getName())
                .filter(file -> file.matches("[^$]*Test\\w*\\.class"))
                .sorted()
                .map(file -> file.replace(".class", "").replace('/', '.'))
                .toList();
        }
    }

    private static boolean usesHarness(CtClass type) throws NotFoundException {
        return type != null
            && (!Collections.disjoint(type.getRefClasses(), HARNESSES) || usesHarness(type.getSuperclass()));
    }
}
