package adapter;

import java.io.IOException;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.OptionalInt;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.message.DescribeQuorumResponseData;
import org.apache.kafka.common.requests.DescribeQuorumRequest;
import org.apache.kafka.controller.ResultOrError;
import org.apache.kafka.raft.LeaderAndEpoch;
import org.apache.kafka.raft.LogOffsetMetadata;

/** The shim for {@code ControllerServer}. Blumfeld's controllers serve no Kafka requests, so it asks a broker. */
record ControllerShim(BlumfeldNode node) implements Shim {
    @Override
    public Object answer(String method, Object[] args) {
        return switch (method) {
            case "controller" -> (Shim) this::quorumController;
            case "raftManager" -> Shim.of("raftLog", (Shim) this::raftLog);
            case "authorizerPlugin" -> AuthorizerShim.pluginOf(node);
            case "socketServer" -> (Shim) (anyMethod, anyArgs) -> {
                throw RunningTest.unsupported("Kafka requests to a controller");
            };
            default -> UNSUPPORTED;
        };
    }

    /** Returns the shim for {@code KafkaRaftClient}. */
    Shim raftClient() {
        return (method, args) -> method.equals("leaderAndEpoch") ? quorumLeader() : UNSUPPORTED;
    }

    private LeaderAndEpoch quorumLeader() throws IOException {
        var request = DescribeQuorumRequest.singletonRequest(new TopicPartition("__cluster_metadata", 0));
        DescribeQuorumResponseData response = node.anyBroker().send(request, 1);
        var quorum = response.topics().get(0).partitions().get(0);
        OptionalInt leaderId = quorum.leaderId() < 0 ? OptionalInt.empty() : OptionalInt.of(quorum.leaderId());
        return new LeaderAndEpoch(leaderId, quorum.leaderEpoch());
    }

    private Object quorumController(String method, Object[] args) throws Exception {
        return switch (method) {
            case "isActive" -> true;
            case "waitForReadyBrokers" -> {
                int count = (int) args[0];
                BlumfeldNode.waitFor(
                    count + " brokers", () -> count == 0 || node.anyBroker().metadata().brokers().size() >= count);
                yield CompletableFuture.completedFuture(null);
            }
            case "findAllTopicIds" -> CompletableFuture.completedFuture(node.anyBroker().topicIds());
            case "findTopicIds" -> {
                Map<String, ResultOrError<Uuid>> results = new HashMap<>();
                node.anyBroker().topicIds().forEach((name, id) -> results.put(name, ResultOrError.of(id)));
                yield CompletableFuture.completedFuture(results);
            }
            default -> UNSUPPORTED;
        };
    }

    /**
     * Tests read the end offset of the metadata log, and then wait until every broker has applied it. This shim waits
     * until the brokers agree on the topics, and returns an offset that they all seem to have reached.
     */
    private Object raftLog(String method, Object[] args) throws Exception {
        if (!method.equals("endOffset")) {
            return UNSUPPORTED;
        }
        Thread.sleep(50); // Lets other changes, such as configs and ACLs, reach the brokers too.
        BlumfeldNode.waitFor("the brokers to agree on the topics", () -> {
            Set<List<String>> views = new HashSet<>();
            for (BlumfeldNode broker : node.runningBrokers()) {
                views.add(broker.client.metadata().topics().stream().map(Object::toString).sorted().toList());
            }
            return views.size() <= 1;
        });
        return new LogOffsetMetadata(1);
    }
}
