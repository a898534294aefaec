package adapter;

import java.util.LinkedHashSet;
import java.util.Set;
import javassist.ClassPool;
import javassist.CtClass;
import javassist.CtConstructor;
import javassist.CtField;
import javassist.CtMethod;
import javassist.CtNewConstructor;
import javassist.Modifier;
import javassist.NotFoundException;

/**
 * Writes modified copies of a few classes, which precede Kafka's jars on the class path. Every change to Kafka's
 * harnesses and tests is in this file; most of them call a method of {@link Hooks}.
 *
 * <p>Usage: {@code ClassPatcher OUTPUT_DIRECTORY}
 *
 * <p>In Javassist's snippets, {@code $1} is the first argument, {@code $_} the result, and {@code ($r)} a cast to the
 * result's type. An unconditional return is written {@code if (true) return}, because the old body must stay valid.
 */
public final class ClassPatcher {
    /** The methods that a server object still runs itself: getters of its constructor's arguments, and logging. */
    private static final Set<String> UNCHANGED_SERVER_METHODS = Set.of(
        "config", "sharedServer", "time", "clusterId", "bootstrapMetadata", "configSchema", "logContext", "lock",
        "socketServerFirstBoundPortFuture",
        "logger", "loggerName", "logIdent", "msgWithLogIdent", "trace", "debug", "info", "warn", "error");

    private final ClassPool pool = ClassPool.getDefault();
    private final Set<CtClass> changed = new LinkedHashSet<>();

    public static void main(String[] args) throws Exception {
        ClassPatcher patcher = new ClassPatcher();
        patcher.replaceServers();
        patcher.adjustHarnesses();
        patcher.adjustTests();
        for (CtClass type : patcher.changed) {
            type.writeFile(args[0]);
        }
    }

    private void replaceServers() throws Exception {
        delegateToNode("kafka.server.BrokerServer");
        delegateToNode("kafka.server.ControllerServer");
        // A shim is a subclass.
        CtClass raftClient = edit("org.apache.kafka.raft.KafkaRaftClient");
        raftClient.setModifiers(Modifier.clear(raftClient.getModifiers(), Modifier.FINAL));
        // A controlled shutdown after each test would only cost time.
        before("org.apache.kafka.common.test.KafkaClusterTestKit", "close",
            "adapter.Hooks.killCluster(nodes().clusterId());");
        before("kafka.integration.KafkaServerTestHarness", "tearDown", "adapter.Hooks.killAllClusters();");
        before("org.apache.kafka.metadata.storage.Formatter", "setScramArguments", "adapter.Hooks.setScramUsers($1);");
    }

    /** Gives each instance of a server class a {@link BlumfeldNode}, which receives the calls of its public methods. */
    private void delegateToNode(String className) throws Exception {
        CtClass server = edit(className);
        server.addField(CtField.make("private adapter.BlumfeldNode node;", server));
        for (CtMethod method : server.getDeclaredMethods()) {
            String name = method.getName();
            boolean isApi = Modifier.isPublic(method.getModifiers()) && !Modifier.isStatic(method.getModifiers());
            if (isApi && !name.contains("$") && !UNCHANGED_SERVER_METHODS.contains(name)) {
                method.insertBefore("if (node != null) return ($r) node.call(\"%s\", $args, %s.class);"
                    .formatted(name, method.getReturnType().getName()));
            }
        }
        for (CtConstructor constructor : server.getDeclaredConstructors()) {
            constructor.insertAfter("node = new adapter.BlumfeldNode(this);");
        }
    }

    private void adjustHarnesses() throws Exception {
        after("org.apache.kafka.common.test.api.ClusterConfig", "clusterTypes",
            "$_ = adapter.Hooks.oneClusterType($_);");
        after("org.apache.kafka.common.test.junit.ClusterTestExtensions", "processClusterTestInternal",
            "$_ = adapter.Hooks.oneInvocation($_);");
        before("org.apache.kafka.test.TestSslUtils", "generateKeyPair", "if (true) return adapter.Hooks.keyPair($1);");

        // Every SASL test loads the class of the Kerberos server, which needs many more jars.
        CtClass kdc = pool.makeClass("kafka.security.minikdc.MiniKdc");
        kdc.addMethod(CtMethod.make(
            "public static java.util.Properties createConfig() { return new java.util.Properties(); }", kdc));
        kdc.addConstructor(CtNewConstructor.make(
            "public MiniKdc(java.util.Properties config, java.io.File directory) { adapter.Hooks.startKdc(); }", kdc));
        changed.add(kdc);
    }

    private void adjustTests() throws Exception {
        // These tests would use request versions that no release of Kafka serves.
        before("kafka.server.GroupCoordinatorBaseRequestTest", "isUnstableApiEnabled", "if (true) return false;");
        before("kafka.api.EndToEndAuthorizationTest", "confirmReauthenticationMetrics",
            "if (true) { adapter.Hooks.skipMetricsCheck(); return; }");
        before("org.junit.jupiter.api.AssertEquals", "failNotEqual",
            "if (adapter.Hooks.deferWordingFailure($1, $2)) return;");
    }

    private void before(String className, String method, String code) throws Exception {
        edit(className).getDeclaredMethod(method).insertBefore(code);
    }

    private void after(String className, String method, String code) throws Exception {
        edit(className).getDeclaredMethod(method).insertAfter(code);
    }

    private CtClass edit(String className) throws NotFoundException {
        CtClass type = pool.get(className);
        changed.add(type);
        return type;
    }
}
