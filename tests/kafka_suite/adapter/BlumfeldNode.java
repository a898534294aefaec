package adapter;

import java.io.IOException;
import java.io.OutputStream;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeoutException;
import java.util.function.Predicate;
import java.util.stream.Stream;
import kafka.raft.KafkaRaftManager;
import kafka.server.BrokerServer;
import kafka.server.ControllerServer;
import kafka.server.KafkaConfig;
import kafka.server.SharedServer;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.image.loader.MetadataLoader;
import org.apache.kafka.metadata.BrokerState;
import org.apache.kafka.metadata.bootstrap.BootstrapMetadata;
import org.apache.kafka.server.common.MetadataVersion;

/** The Blumfeld process that takes the place of one {@code BrokerServer} or {@code ControllerServer} of a test. */
public final class BlumfeldNode {
    static final String CONTROLLER_LISTENER = "CONTROLLER";
    /** A combined node becomes two nodes, because tests stop its roles separately. The controller needs a new id. */
    private static final int COMBINED_CONTROLLER_ID_OFFSET = 3000;
    /** Tests simulate a crash by a shutdown with a shorter timeout than this. */
    private static final Duration CRASH_TIMEOUT = Duration.ofMillis(100);
    private static final Duration WAIT_TIMEOUT = Duration.ofSeconds(45);
    /** The ports are below the ephemeral range, so that no client takes the port of a stopped node. */
    private static final int FIRST_PORT = 31000;
    private static final int PORT_COUNT = 500;

    private static final List<BlumfeldNode> NODES = new CopyOnWriteArrayList<>();
    private static final Set<Path> USED_DIRECTORIES = ConcurrentHashMap.newKeySet();
    private static final Set<String> STARTED_CLUSTERS = ConcurrentHashMap.newKeySet();
    private static int portsTried;

    final boolean isBroker;
    final int id;
    final String clusterId;
    final KafkaConfig config;
    final Path directory;
    final BrokerClient client = new BrokerClient(this);
    final Map<String, Integer> portsByListener = new ConcurrentHashMap<>();
    final List<LoginRelay> relays = new CopyOnWriteArrayList<>();
    /** True from the end of {@code startup} to the end of {@code shutdown}. */
    volatile boolean isRunning;

    /** Null for a broker. */
    private final ControllerServer controllerServer;
    private volatile ProcessHandle process;

    public BlumfeldNode(BrokerServer server) {
        this(server.config(), server.sharedServer(), null);
    }

    public BlumfeldNode(ControllerServer server) {
        this(server.config(), server.sharedServer(), server);
    }

    @SuppressWarnings("unchecked")
    private BlumfeldNode(KafkaConfig config, SharedServer shared, ControllerServer controllerServer) {
        this.config = config;
        this.controllerServer = controllerServer;
        isBroker = controllerServer == null;
        clusterId = shared.clusterId();
        boolean isCombinedController = !isBroker && config.processRoles().size() > 1;
        id = config.nodeId() + (isCombinedController ? COMBINED_CONTROLLER_ID_OFFSET : 0);
        String path = isBroker ? config.logDirs().get(0) : config.metadataLogDir();
        directory = Path.of(isCombinedController ? path + "-controller" : path).toAbsolutePath();

        // The setters of two Scala fields, through which the harnesses wait for the metadata.
        shared.loader_$eq(Shim.of("lastAppliedOffset", Long.MAX_VALUE).as(MetadataLoader.class));
        shared.raftManager_$eq(Shim.of("client", new ControllerShim(this).raftClient()).as(KafkaRaftManager.class));
        NODES.add(this);
    }

    /** Receives every call of a public method of the server object. */
    public Object call(String method, Object[] args, Class<?> resultType) throws Exception {
        switch (method) {
            case "startup":
                start();
                return null;
            case "shutdown":
                stop(args.length > 0 && ((Duration) args[0]).compareTo(CRASH_TIMEOUT) < 0);
                return null;
            case "awaitShutdown":
                return null;
            case "isShutdown":
                return !isRunning;
            case "brokerState":
                if (isRunning) {
                    return BrokerState.RUNNING;
                }
                return process == null ? BrokerState.NOT_RUNNING : BrokerState.SHUTTING_DOWN;
            default:
                Shim server = isBroker ? new BrokerShim(this) : new ControllerShim(this);
                String caller = (isBroker ? "BrokerServer." : "ControllerServer.") + method;
                return Shim.convert(server.answer(method, args), resultType, caller);
        }
    }

    /** Returns all nodes of this node's cluster, in the order of their creation. */
    Stream<BlumfeldNode> cluster() {
        return NODES.stream().filter(node -> node.clusterId.equals(clusterId));
    }

    List<BlumfeldNode> runningBrokers() {
        return cluster().filter(node -> node.isBroker && node.isRunning).toList();
    }

    /** Returns a client for this node if it is a running broker, or else for another broker of its cluster. */
    BrokerClient anyBroker() {
        if (isBroker && isRunning) {
            return client;
        }
        return runningBrokers().stream().findFirst()
            .orElseThrow(() -> RunningTest.notApplicable("uses a controller without brokers")).client;
    }

    boolean isAlive() {
        return process != null && process.isAlive();
    }

    /** Returns the listener's port, which stays the same across restarts. */
    int port(String listener) {
        return portsByListener.computeIfAbsent(listener, name -> freePort());
    }

    static void killAll(Predicate<BlumfeldNode> filter) throws Exception {
        boolean wasInterrupted = Thread.interrupted();
        for (BlumfeldNode node : NODES) {
            if (filter.test(node)) {
                node.stop(true);
                NODES.remove(node);
            }
        }
        Thread.sleep(20); // A node's child processes end just after it.
        if (wasInterrupted) {
            Thread.currentThread().interrupt();
        }
    }

    static void waitFor(String what, Callable<Boolean> condition) throws Exception {
        long deadlineNs = System.nanoTime() + WAIT_TIMEOUT.toNanos();
        while (!condition.call()) {
            if (System.nanoTime() > deadlineNs) {
                throw new TimeoutException("the adapter timed out waiting for " + what);
            }
            Thread.sleep(25);
        }
    }

    private void start() throws Exception {
        if (isRunning) {
            return;
        }
        Properties properties = NodeProperties.of(this);
        if (USED_DIRECTORIES.add(directory)) {
            Utils.delete(directory.toFile()); // Kafka's formatter has written its own files there.
        }
        Path logDirectory = Files.createDirectories(RunningTest.current().logDirectory);
        Path propertiesFile = logDirectory.resolve(clusterId + "-" + id + ".properties");
        Path log = logDirectory.resolve("node-" + id + ".log");
        try (OutputStream out = Files.newOutputStream(propertiesFile)) {
            properties.store(out, null);
        }
        process = NodeLauncher.launch(propertiesFile, log);
        waitFor("node " + id + " to start", () -> isReady(log));
        if (!isBroker) {
            controllerServer.socketServerFirstBoundPortFuture().complete(port(CONTROLLER_LISTENER));
        } else if (STARTED_CLUSTERS.add(clusterId)) {
            downgradeFeatures();
        }
        isRunning = true;
    }

    private boolean isReady(Path log) throws IOException {
        if (!isAlive()) {
            String lastLine = Files.readAllLines(log).stream().reduce("", (earlier, later) -> later);
            throw new IllegalStateException("node " + id + " did not start: " + lastLine);
        }
        try {
            if (isBroker) {
                return client.metadata().brokers().find(id) != null;
            }
            new Socket(InetAddress.getLoopbackAddress(), port(CONTROLLER_LISTENER)).close();
            return true;
        } catch (IOException notListeningYet) {
            return false;
        }
    }

    /** Blumfeld has no formatting step, so the feature levels that the test has asked for are set afterwards. */
    private void downgradeFeatures() throws IOException {
        BlumfeldNode controller = cluster().filter(node -> !node.isBroker).findFirst().orElseThrow();
        BootstrapMetadata wanted = controller.controllerServer.bootstrapMetadata();
        if (wanted.metadataVersion().isLessThan(MetadataVersion.LATEST_PRODUCTION)) {
            RunningTest.note("asks for metadata.version " + wanted.metadataVersion());
        }
        for (var feature : client.apiVersions().finalizedFeatures()) {
            short level = wanted.featureLevel(feature.name());
            boolean isFixed = feature.name().equals("kraft.version") || feature.name().equals("metadata.version");
            if (!isFixed && level < feature.maxVersionLevel() && !client.downgradeFeature(feature.name(), level)) {
                RunningTest.note("cannot set " + feature.name() + "=" + level);
            }
        }
    }

    private void stop(boolean kill) throws Exception {
        ProcessHandle stopping = process;
        if (isAlive()) {
            if (kill) {
                stopping.destroyForcibly();
            } else {
                stopping.destroy();
            }
            waitFor("node " + id + " to stop", () -> !stopping.isAlive());
        } else if (isRunning) {
            RunningTest.reportNodeCrash("node " + id + " exited by itself");
        }
        isRunning = false;
        for (LoginRelay relay : relays) {
            relay.close();
        }
        relays.clear();
        client.disconnect();
    }

    private static synchronized int freePort() {
        for (int attempt = 0; attempt < PORT_COUNT; attempt++) {
            int port = FIRST_PORT + portsTried++ % PORT_COUNT;
            try {
                new ServerSocket(port, 1, InetAddress.getLoopbackAddress()).close();
                return port;
            } catch (IOException inUse) {
                // Try the next one.
            }
        }
        throw new IllegalStateException("no free port from " + FIRST_PORT);
    }
}
