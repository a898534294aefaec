package adapter;

import java.io.IOException;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.clients.admin.ScramMechanism;
import org.apache.kafka.common.message.DescribeUserScramCredentialsRequestData;
import org.apache.kafka.common.message.DescribeUserScramCredentialsResponseData;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.security.scram.ScramCredential;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.security.CredentialProvider;

/** The shim for {@code BrokerServer}, and for its {@code SocketServer} and {@code KafkaApis}. */
record BrokerShim(BlumfeldNode node) implements Shim {
    @Override
    public Object answer(String method, Object[] args) throws IOException {
        return switch (method) {
            case "brokerId" -> node.id;
            case "clusterId" -> node.clusterId;
            case "config" -> node.config;
            case "boundPort" -> node.port(((ListenerName) args[0]).value().toUpperCase(Locale.ROOT));
            case "isConsumerGroupProtocolEnabled" ->
                node.config.getList("group.coordinator.rebalance.protocols").contains("consumer");
            case "socketServer", "dataPlaneRequestProcessor" -> this;
            case "lifecycleManager" -> Shim.of("initialUnfenceFuture", CompletableFuture.completedFuture(null));
            case "metadataCache" -> new MetadataCacheShim(node);
            case "replicaManager", "logManager" -> new ReplicaManagerShim(node);
            case "authorizerPlugin" -> AuthorizerShim.pluginOf(node);
            case "credentialProvider" -> credentialProvider();
            case "groupCoordinator" -> coordinator("offsets.topic");
            case "transactionCoordinator" -> coordinator("transaction.state.log");
            default -> UNSUPPORTED;
        };
    }

    /** {@code prefix} begins the configuration keys of the coordinator's internal topic. */
    private Shim coordinator(String prefix) {
        int partitionCount = node.config.getInt(prefix + ".num.partitions");
        String segmentBytes = String.valueOf(node.config.getInt(prefix + ".segment.bytes"));
        return (method, args) -> switch (method) {
            case "partitionFor" -> Utils.abs(args[0].hashCode()) % partitionCount;
            case "groupMetadataTopicConfigs", "transactionTopicConfigs", "transactionStateTopicConfigs" ->
                Utils.mkProperties(Map.of("cleanup.policy", "compact", "segment.bytes", segmentBytes));
            default -> UNSUPPORTED;
        };
    }

    /** Returns a provider that has the broker's SCRAM users, without their keys. */
    private CredentialProvider credentialProvider() throws IOException {
        var provider = new CredentialProvider(List.of("SCRAM-SHA-256", "SCRAM-SHA-512"), null);
        DescribeUserScramCredentialsResponseData response =
            node.client.send(new DescribeUserScramCredentialsRequestData(), 0);
        for (var user : response.results()) {
            for (var info : user.credentialInfos()) {
                var credential = new ScramCredential(null, null, null, info.iterations());
                provider.updateCredential(ScramMechanism.fromType(info.mechanism()), user.user(), credential);
            }
        }
        return provider;
    }
}
