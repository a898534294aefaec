package adapter;

import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.message.MetadataResponseData.MetadataResponsePartition;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.metadata.LeaderAndIsr;
import org.apache.kafka.metadata.LeaderRecoveryState;

/** The shim for a broker's {@code MetadataCache}. It answers from Metadata and DescribeConfigs. */
record MetadataCacheShim(BlumfeldNode node) implements Shim {
    @Override
    public Object answer(String method, Object[] args) throws IOException {
        BrokerClient client = node.client;
        return switch (method) {
            case "getAllTopics" -> topicIds().keySet();
            case "topicNamesToIds" -> topicIds();
            case "getTopicId" -> topicIds().getOrDefault(args[0], Uuid.ZERO_UUID);
            case "contains" -> args[0] instanceof TopicPartition partition
                ? client.partition(partition).isPresent()
                : topicIds().containsKey(args[0]);
            case "numPartitions" -> Optional.ofNullable(client.metadata().topics().find((String) args[0]))
                .map(topic -> topic.partitions().size());
            case "getTopicMetadata" -> client.metadata().topics().stream()
                .filter(topic -> ((Set<?>) args[0]).contains(topic.name()))
                .toList();

            case "getLeaderAndIsr" -> partition(args).map(state -> new LeaderAndIsr(
                state.leaderId(), state.leaderEpoch(), state.isrNodes(), LeaderRecoveryState.RECOVERED, 0));
            case "getPartitionLeaderEndpoint" -> {
                List<Node> brokers = aliveBrokers((ListenerName) args[2]);
                yield partition(args).map(state -> find(brokers, state.leaderId()).orElse(Node.noNode()));
            }

            case "hasAliveBroker" -> client.metadata().brokers().find((int) args[0]) != null;
            case "isBrokerFenced" -> client.metadata().brokers().find((int) args[0]) == null;
            case "getAliveBrokerNodes" -> aliveBrokers((ListenerName) args[0]);
            case "getAliveBrokerNode" -> find(aliveBrokers((ListenerName) args[1]), (int) args[0]);

            case "config" -> {
                ConfigResource resource = (ConfigResource) args[0];
                yield client.configs(resource.type(), resource.name(), true);
            }
            case "topicConfig" -> client.configs(ConfigResource.Type.TOPIC, (String) args[0], true);
            case "groupConfig" -> client.configs(ConfigResource.Type.GROUP, (String) args[0], true);
            default -> UNSUPPORTED;
        };
    }

    private Map<String, Uuid> topicIds() throws IOException {
        return node.anyBroker().topicIds();
    }

    /** The first two arguments are a topic and a partition index. */
    private Optional<MetadataResponsePartition> partition(Object[] args) throws IOException {
        return node.client.partition(new TopicPartition((String) args[0], (int) args[1]));
    }

    /** Metadata has the ports of the listener that the adapter uses. The test may ask for another listener. */
    private List<Node> aliveBrokers(ListenerName listener) throws IOException {
        List<Node> brokers = new ArrayList<>();
        for (var broker : node.client.metadata().brokers()) {
            BlumfeldNode newest = node.cluster()
                .filter(each -> each.id == broker.nodeId())
                .reduce((earlier, later) -> later)
                .orElseThrow();
            brokers.add(new Node(broker.nodeId(), broker.host(), newest.port(listener.value()), broker.rack()));
        }
        return brokers;
    }

    private static Optional<Node> find(List<Node> brokers, int id) {
        return brokers.stream().filter(broker -> broker.id() == id).findFirst();
    }
}
