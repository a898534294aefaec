package adapter;

import java.lang.reflect.Method;
import java.util.Arrays;
import java.util.function.Predicate;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.junit.jupiter.api.extension.ConditionEvaluationResult;
import org.junit.jupiter.api.extension.ExecutionCondition;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.launcher.LauncherDiscoveryRequest;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.core.LauncherConfig;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/**
 * Runs single tests of a class with JUnit, and gives the tests their names.
 *
 * <p>A name is {@code module:package.Class#method}, without {@code org.apache.kafka.}, and with {@code -N} for the Nth
 * variant of a test template. JUnit knows the variants only while it executes a class, so this extension selects the
 * tests at that time.
 */
public final class TestLauncher implements ExecutionCondition {
    static final String TEST_KIT = "org.apache.kafka.common.test.";
    private static final String KAFKA_PACKAGE = "org.apache.kafka.";
    private static final Pattern UNIQUE_ID = Pattern.compile(
        "\\[class:(?<class>.*?)]/\\[(?<kind>method|test-template):(?<method>.*?)\\(.*?](?:/.*#(?<variant>\\d+)])?$");

    // JUnit creates the extension itself, so its inputs are static.
    private static volatile String module;
    private static volatile Predicate<String> shouldRun;

    /** Executes the class {@code module:package.Class}. Asks {@code filter} once for each test that uses a cluster. */
    static void execute(String className, Predicate<String> filter, TestExecutionListener listener) {
        String[] parts = className.split(":");
        module = parts[0];
        shouldRun = filter;
        boolean isFullName = parts[1].matches("(kafka|integration|unit)\\..*");
        LauncherDiscoveryRequest request = LauncherDiscoveryRequestBuilder.request()
            .selectors(DiscoverySelectors.selectClass(isFullName ? parts[1] : KAFKA_PACKAGE + parts[1]))
            .configurationParameter("junit.jupiter.extensions.autodetection.enabled", "true")
            .configurationParameter("junit.jupiter.params.displayname.default", "{displayName}.{argumentsWithNames}")
            .build();
        // Kafka's jars register a filter that would leave out the tests that are marked as flaky.
        LauncherConfig config = LauncherConfig.builder().enablePostDiscoveryFilterAutoRegistration(false).build();
        LauncherFactory.create(config).execute(request, listener);
    }

    static String className(String module, String javaName) {
        return module + ":" + javaName.replace(KAFKA_PACKAGE, "");
    }

    /** Returns the name of the test with this JUnit id, or null for a class or a template. */
    static String testName(String uniqueId) {
        Matcher id = UNIQUE_ID.matcher(uniqueId);
        if (!id.find()) {
            return null;
        }
        String name = className(module, id.group("class")) + "#" + id.group("method");
        if (id.group("variant") != null) {
            return name + "-" + id.group("variant");
        }
        return id.group("kind").equals("method") ? name : null;
    }

    @Override
    public ConditionEvaluationResult evaluateExecutionCondition(ExtensionContext context) {
        String name = testName(context.getUniqueId());
        if (name == null || (usesCluster(context) && shouldRun.test(name))) {
            return ConditionEvaluationResult.enabled("selected");
        }
        return ConditionEvaluationResult.disabled("not selected");
    }

    /** Returns false for the unit tests in a class that also has tests with {@code @ClusterTest}. */
    private static boolean usesCluster(ExtensionContext context) {
        Method[] methods = context.getRequiredTestClass().getDeclaredMethods();
        return isClusterTest(context.getRequiredTestMethod())
            || Arrays.stream(methods).noneMatch(TestLauncher::isClusterTest);
    }

    private static boolean isClusterTest(Method method) {
        return Arrays.stream(method.getAnnotations())
            .anyMatch(annotation -> annotation.annotationType().getName().startsWith(TEST_KIT + "api.Cluster"));
    }
}
