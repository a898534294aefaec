package adapter;

import java.io.IOException;
import java.net.InetAddress;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Properties;
import java.util.stream.Collectors;
import javax.security.auth.login.AppConfigurationEntry;
import javax.security.auth.login.Configuration;
import org.apache.kafka.common.Endpoint;
import org.apache.kafka.common.config.types.Password;
import org.apache.kafka.common.security.auth.KafkaPrincipal;
import org.apache.kafka.common.security.auth.KafkaPrincipalBuilder;
import org.apache.kafka.common.security.auth.PlaintextAuthenticationContext;
import org.apache.kafka.common.security.auth.SecurityProtocol;
import org.apache.kafka.common.security.plain.PlainLoginModule;
import org.apache.kafka.common.utils.Utils;
import scala.jdk.javaapi.CollectionConverters;

/** Translates the configuration that a test gives to a Kafka server into the server.properties of a Blumfeld node. */
final class NodeProperties {
    static final String AUTHORIZER_KEY = "authorizer.class.name";
    static final String STANDARD_AUTHORIZER = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    private static final String PRINCIPAL_BUILDER_KEY = "principal.builder.class";
    private static final List<String> PLUGIN_KEYS = List.of(
        "create.topic.policy.class.name", "alter.config.policy.class.name", "client.quota.callback.class",
        "remote.log.storage.manager.class.name", "kafka.metrics.reporters", "config.providers");
    /** The adapter chooses the ids, directories and addresses itself. */
    private static final List<String> REPLACED_KEYS = List.of(
        "broker.id", "log.dirs", "metadata.log.dir", "controller.quorum.bootstrap.servers", "listeners",
        "advertised.listeners", "sasl.mechanism.controller.protocol");
    /** A secured broker gets this further listener and super user, for {@link BrokerClient}. */
    private static final String ADAPTER_LISTENER = "ADAPTER";
    private static final String ADAPTER_USER = "adapter";

    private final BlumfeldNode node;
    private final Properties properties = new Properties();

    private NodeProperties(BlumfeldNode node) {
        this.node = node;
    }

    /** Also starts the node's relays, and tells its client which listener to use. */
    static Properties of(BlumfeldNode node) throws Exception {
        return new NodeProperties(node).translate();
    }

    private Properties translate() throws Exception {
        node.config.originals().forEach((key, value) -> {
            if (value != null && !REPLACED_KEYS.contains(key)) {
                properties.put(key, toText(value));
            }
        });
        checkPlugins();
        setIdentityAndQuorum();
        String interBrokerProtocol = (String) properties.remove("security.inter.broker.protocol");
        String principalBuilder = (String) properties.remove(PRINCIPAL_BUILDER_KEY);
        if (node.isBroker) {
            if (interBrokerProtocol != null) {
                properties.putIfAbsent("inter.broker.listener.name", interBrokerProtocol);
            }
            boolean isDefault = principalBuilder == null || principalBuilder.endsWith(".DefaultKafkaPrincipalBuilder");
            setBrokerListeners(isDefault ? null : principalBuilder);
        } else {
            setControllerProperties();
        }
        return properties;
    }

    private void checkPlugins() {
        // One test loads a principal builder and an authorizer that together allow everything.
        if (properties.getProperty(PRINCIPAL_BUILDER_KEY, "").endsWith("ReturningAuthorized")) {
            properties.remove(PRINCIPAL_BUILDER_KEY);
            properties.remove(AUTHORIZER_KEY);
        }
        for (String key : PLUGIN_KEYS) {
            if (isSet(key)) {
                throw loadsJavaClass(key);
            }
        }
        if (isSet(AUTHORIZER_KEY) && !properties.get(AUTHORIZER_KEY).equals(STANDARD_AUTHORIZER)) {
            throw loadsJavaClass(AUTHORIZER_KEY);
        }
    }

    private void setIdentityAndQuorum() {
        if (node.config.logDirs().size() > 1) {
            RunningTest.note("one log directory instead of several");
        }
        properties.put("process.roles", node.isBroker ? "broker" : "controller");
        properties.put("node.id", String.valueOf(node.id));
        properties.put("log.dir", node.directory.toString());
        properties.put("blumfeld.cluster.id", node.clusterId);
        properties.put("controller.quorum.voters", node.cluster()
            .filter(each -> !each.isBroker)
            .map(voter -> voter.id + "@" + controllerAddress(voter))
            .distinct()
            .collect(Collectors.joining(",")));
        // Controllers always use plaintext: the harnesses give brokers and controllers settings that do not match.
        properties.put("controller.listener.names", BlumfeldNode.CONTROLLER_LISTENER);
        properties.put("listener.security.protocol.map", BlumfeldNode.CONTROLLER_LISTENER + ":PLAINTEXT");
        // This is Kafka's default. With Blumfeld's shorter one, a busy machine could fence a broker.
        properties.putIfAbsent("broker.session.timeout.ms", "9000");
    }

    private void setControllerProperties() {
        properties.put("listeners", BlumfeldNode.CONTROLLER_LISTENER + "://" + controllerAddress(node));
        properties.keySet().removeIf(key -> key.toString().matches("(sasl|ssl|listener\\.name|inter\\.broker)\\..*"));
        List<String> scramUsers = RunningTest.current().scramUsers;
        if (scramUsers != null) {
            properties.put("blumfeld.first.users", String.join(";", scramUsers));
        }
    }

    /** {@code principalBuilder} is the name of the test's own class, or null. */
    private void setBrokerListeners(String principalBuilder) throws Exception {
        List<String> openListeners = new ArrayList<>();
        for (Endpoint endpoint : CollectionConverters.asJava(node.config.listeners())) {
            String name = endpoint.listener();
            SecurityProtocol protocol = endpoint.securityProtocol();
            if (node.config.controllerListenerNames().contains(name)) {
                continue;
            }
            if (endpoint.port() > 0) {
                node.portsByListener.put(name, endpoint.port());
            }
            if (principalBuilder != null) {
                addRelayedListener(name, principalOf(endpoint, principalBuilder));
                continue;
            }
            addListener(name, protocol, node.port(name));
            if (protocol.name.startsWith("SASL")) {
                copyLoginModules(name);
            } else if (protocol == SecurityProtocol.PLAINTEXT && !isSet(AUTHORIZER_KEY)) {
                openListeners.add(name);
            }
        }
        if (!openListeners.isEmpty()) {
            node.client.useListener(openListeners.get(0), null);
            return;
        }
        addPlainLoginListener(ADAPTER_LISTENER, ADAPTER_USER, node.port(ADAPTER_LISTENER));
        append("super.users", ";", "User:" + ADAPTER_USER);
        node.client.useListener(ADAPTER_LISTENER, ADAPTER_USER);
        // The brokers cannot use a relay or the test's OAuth login between themselves.
        if (principalBuilder != null || "OAUTHBEARER".equals(properties.get("sasl.mechanism.inter.broker.protocol"))) {
            properties.put("inter.broker.listener.name", ADAPTER_LISTENER);
            properties.put("sasl.mechanism.inter.broker.protocol", "PLAIN");
        }
    }

    /** Returns the user that the test's principal builder assigns to all clients of a plaintext listener. */
    private static String principalOf(Endpoint endpoint, String principalBuilder) throws ClassNotFoundException {
        if (endpoint.securityProtocol() != SecurityProtocol.PLAINTEXT) {
            throw loadsJavaClass(PRINCIPAL_BUILDER_KEY);
        }
        var context = new PlaintextAuthenticationContext(InetAddress.getLoopbackAddress(), endpoint.listener());
        KafkaPrincipal principal = Utils.newInstance(principalBuilder, KafkaPrincipalBuilder.class).build(context);
        if (!principal.getPrincipalType().equals(KafkaPrincipal.USER_TYPE)) {
            throw loadsJavaClass(PRINCIPAL_BUILDER_KEY);
        }
        return principal.getName();
    }

    private void addRelayedListener(String name, String user) throws IOException {
        int brokerPort = node.port(name + " behind the relay");
        addPlainLoginListener(name, user, brokerPort);
        node.relays.add(new LoginRelay(node.port(name), brokerPort, user));
    }

    private void addPlainLoginListener(String name, String user, int boundPort) {
        addListener(name, SecurityProtocol.SASL_PLAINTEXT, boundPort);
        String password = BrokerConnection.PASSWORD;
        Map<String, String> options = Map.of("username", user, "password", password, "user_" + user, password);
        properties.put(prefixOf(name) + "sasl.enabled.mechanisms", "PLAIN");
        properties.put(
            prefixOf(name) + "plain.sasl.jaas.config", jaasConfig(PlainLoginModule.class.getName(), options));
    }

    private void addListener(String name, SecurityProtocol protocol, int boundPort) {
        append("listeners", ",", name + "://localhost:" + boundPort);
        append("advertised.listeners", ",", name + "://localhost:" + node.port(name));
        append("listener.security.protocol.map", ",", name + ":" + protocol.name);
    }

    /** The tests install a JAAS file in this JVM. The node gets its entries as {@code sasl.jaas.config}. */
    private void copyLoginModules(String listener) {
        String brokerMechanisms = properties.getProperty("sasl.enabled.mechanisms", "GSSAPI");
        String mechanisms = properties.getProperty(prefixOf(listener) + "sasl.enabled.mechanisms", brokerMechanisms);
        if (mechanisms.contains("GSSAPI")) {
            throw RunningTest.unsupported("Kerberos");
        }
        Configuration jaas = Configuration.getConfiguration();
        AppConfigurationEntry[] entries = jaas.getAppConfigurationEntry(lowerCase(listener) + ".KafkaServer");
        if (entries == null) {
            entries = jaas.getAppConfigurationEntry("KafkaServer");
        }
        if (entries == null) {
            return;
        }
        for (String mechanism : lowerCase(mechanisms).split(" *, *")) {
            String family = mechanism.split("-")[0]; // "scram" for "scram-sha-256"
            for (AppConfigurationEntry entry : entries) {
                if (lowerCase(entry.getLoginModuleName()).contains(family)) {
                    properties.putIfAbsent(
                        prefixOf(listener) + mechanism + ".sasl.jaas.config",
                        jaasConfig(entry.getLoginModuleName(), entry.getOptions()));
                }
            }
        }
    }

    private boolean isSet(String key) {
        return !properties.getProperty(key, "").isEmpty();
    }

    private void append(String key, String separator, String item) {
        properties.merge(key, item, (earlier, added) -> earlier + separator + added);
    }

    private static Error loadsJavaClass(String key) {
        return RunningTest.notApplicable("loads a Java class: " + key);
    }

    private static String controllerAddress(BlumfeldNode controller) {
        return "127.0.0.1:" + controller.port(BlumfeldNode.CONTROLLER_LISTENER);
    }

    private static String prefixOf(String listener) {
        return "listener.name." + lowerCase(listener) + ".";
    }

    private static String lowerCase(String text) {
        return text.toLowerCase(Locale.ROOT);
    }

    private static String jaasConfig(String loginModule, Map<String, ?> options) {
        return options.entrySet().stream()
            .map(option -> " " + option.getKey() + "=\"" + option.getValue() + "\"")
            .collect(Collectors.joining("", loginModule + " required", ";"));
    }

    private static String toText(Object value) {
        if (value instanceof Collection<?> items) {
            return items.stream().map(NodeProperties::toText).collect(Collectors.joining(","));
        }
        if (value instanceof Password password) {
            return password.value();
        }
        return value instanceof Class<?> type ? type.getName() : value.toString();
    }
}
