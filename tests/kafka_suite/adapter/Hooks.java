package adapter;

import java.security.KeyPair;
import java.security.KeyPairGenerator;
import java.security.NoSuchAlgorithmException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.kafka.common.test.api.Type;
import org.junit.jupiter.api.extension.TestTemplateInvocationContext;

/** The methods that {@link ClassPatcher} makes Kafka's harnesses and JUnit call. */
public final class Hooks {
    /** A field for humans in the {@code toString} of a response. */
    private static final String MESSAGE_FIELD = "(?s)(errorMessage|statusDetail)=('.*?'|null)(?=, \\w+=|\\))";
    private static final int KEY_PAIRS_PER_ALGORITHM = 8;
    private static final Map<String, KeyPair> KEY_PAIRS = new HashMap<>();
    private static int keyPairsRequested;

    private Hooks() { }

    public static void killCluster(String clusterId) throws Exception {
        BlumfeldNode.killAll(node -> node.clusterId.equals(clusterId));
    }

    public static void killAllClusters() throws Exception {
        BlumfeldNode.killAll(node -> true);
    }

    public static void setScramUsers(List<String> users) {
        RunningTest.current().scramUsers = users;
    }

    /** Kafka runs many tests with isolated controllers and again with combined nodes. We run only the first. */
    public static Set<Type> oneClusterType(Set<Type> types) {
        return types.contains(Type.KRAFT) ? Set.of(Type.KRAFT) : types;
    }

    /** The same for the invocations of one {@code @ClusterTest}. */
    public static List<TestTemplateInvocationContext> oneInvocation(List<TestTemplateInvocationContext> invocations) {
        if (invocations.size() < 2) {
            return invocations;
        }
        return invocations.stream().filter(each -> each.getDisplayName(1).contains("Type=Raft-Isolated")).toList();
    }

    /** Reuses a few key pairs in turn, because generating them takes most of the time of a TLS test. */
    public static synchronized KeyPair keyPair(String algorithm) throws NoSuchAlgorithmException {
        KeyPairGenerator generator = KeyPairGenerator.getInstance(algorithm);
        generator.initialize(algorithm.equals("EC") ? 256 : 2048);
        String slot = algorithm + keyPairsRequested++ % KEY_PAIRS_PER_ALGORITHM;
        return KEY_PAIRS.computeIfAbsent(slot, unused -> generator.generateKeyPair());
    }

    public static void startKdc() {
        throw RunningTest.unsupported("Kerberos");
    }

    public static void skipMetricsCheck() {
        RunningTest.note("JVM metrics not checked");
    }

    /**
     * Returns true if a failed {@code assertEquals} has compared two sentences, or two responses that differ only in
     * their error messages. The test then runs its other assertions, and fails at its end.
     */
    public static boolean deferWordingFailure(Object expected, Object actual) {
        String expectedText = String.valueOf(expected);
        String actualText = String.valueOf(actual);
        boolean isWording;
        if (expected instanceof String) {
            isWording = expectedText.split(" ").length > 3 && !expectedText.contains("\n");
        } else {
            isWording = !expectedText.equals(actualText)
                && expectedText.replaceAll(MESSAGE_FIELD, "").equals(actualText.replaceAll(MESSAGE_FIELD, ""));
        }
        if (isWording) {
            RunningTest.failLater(new AssertionError(
                "different wording: expected: <" + expectedText + "> but was: <" + actualText + ">"));
        }
        return isWording;
    }
}
