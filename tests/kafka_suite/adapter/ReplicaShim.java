package adapter;

import java.io.File;
import java.io.IOException;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.message.MetadataResponseData.MetadataResponsePartition;
import org.apache.kafka.common.requests.ListOffsetsRequest;
import org.apache.kafka.storage.internals.log.LogConfig;
import org.apache.kafka.storage.internals.log.ProducerStateEntry;
import scala.jdk.javaapi.CollectionConverters;

/** The shim for the {@code Partition} and the {@code UnifiedLog} of one replica. */
record ReplicaShim(BlumfeldNode node, TopicPartition partition) implements Shim {
    @Override
    public Object answer(String method, Object[] args) throws IOException {
        var state = node.client.partition(partition).orElse(new MetadataResponsePartition().setLeaderId(-1));
        boolean isLeader = state.leaderId() == node.id;
        return switch (method) {
            // Partition
            case "isLeader" -> isLeader;
            case "leaderIdIfLocal" -> isLeader ? Optional.of(node.id) : Optional.empty();
            case "leaderLogIfLocal" -> isLeader ? Optional.of(this) : Optional.empty();
            case "leaderReplicaIdOpt" -> Optional.of(state.leaderId());
            case "getLeaderEpoch" -> state.leaderEpoch();
            case "inSyncReplicaIds" -> CollectionConverters.asScala(state.isrNodes()).toSet();
            case "log" -> Optional.of(this);
            case "localLogOrException" -> this;

            // UnifiedLog
            case "dir" -> directory();
            case "parentDir" -> node.directory.toString();
            case "config" -> new LogConfig(node.client.configs(ConfigResource.Type.TOPIC, partition.topic(), false));
            case "logStartOffset" -> logStartOffset(state.leaderId());
            case "logEndOffset" ->
                offset(node, ListOffsetsRequest.DEBUGGING_REPLICA_ID, ListOffsetsRequest.LATEST_TIMESTAMP);
            case "highWatermark" ->
                offset(node, ListOffsetsRequest.CONSUMER_REPLICA_ID, ListOffsetsRequest.LATEST_TIMESTAMP);
            case "producerStateManager" ->
                (Shim) (called, unused) -> called.equals("activeProducers") ? activeProducers() : UNSUPPORTED;
            default -> UNSUPPORTED;
        };
    }

    File directory() {
        return node.directory.resolve(partition.toString()).toFile();
    }

    /** A follower does not report its log start offset, so the leader's is used. */
    private Object logStartOffset(int leaderId) throws IOException {
        if (leaderId != node.id) {
            RunningTest.note("start offset of the leader only");
        }
        BlumfeldNode leader = node.runningBrokers().stream()
            .filter(broker -> broker.id == leaderId)
            .findFirst()
            .orElse(node);
        return offset(leader, ListOffsetsRequest.DEBUGGING_REPLICA_ID, ListOffsetsRequest.EARLIEST_TIMESTAMP);
    }

    private Object offset(BlumfeldNode broker, int replicaId, long timestamp) throws IOException {
        Optional<Long> offset = broker.client.listOffset(partition, replicaId, timestamp);
        return offset.isPresent() ? offset.get() : UNSUPPORTED;
    }

    private Map<Long, ProducerStateEntry> activeProducers() throws IOException {
        Map<Long, ProducerStateEntry> entries = new HashMap<>();
        for (var producer : node.client.activeProducers(partition)) {
            Shim entry = (method, args) -> switch (method) {
                case "producerId" -> producer.producerId();
                case "producerEpoch" -> (short) producer.producerEpoch();
                default -> UNSUPPORTED;
            };
            entries.put(producer.producerId(), entry.as(ProducerStateEntry.class));
        }
        return entries;
    }
}
