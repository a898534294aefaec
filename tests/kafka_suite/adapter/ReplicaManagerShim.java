package adapter;

import java.io.IOException;
import java.util.List;
import java.util.Optional;
import org.apache.kafka.common.TopicPartition;
import scala.jdk.javaapi.CollectionConverters;

/** The shim for a broker's {@code ReplicaManager} and {@code LogManager}. A log exists if its directory does. */
record ReplicaManagerShim(BlumfeldNode node) implements Shim {
    @Override
    public Object answer(String method, Object[] args) throws IOException {
        if (args.length > 0 && args[0] instanceof TopicPartition partition) {
            return answerForPartition(method, args, partition);
        }
        return switch (method) {
            case "liveLogDirs" -> CollectionConverters.asScala(List.of(node.directory.toFile()));
            case "logManager" -> this;
            case "metadataCache" -> new MetadataCacheShim(node);
            default -> UNSUPPORTED;
        };
    }

    private Object answerForPartition(String method, Object[] args, TopicPartition partition) throws IOException {
        ReplicaShim replica = new ReplicaShim(node, partition);
        return switch (method) {
            case "onlinePartition" -> node.client.partition(partition)
                .filter(state -> node.isRunning && state.replicaNodes().contains(node.id))
                .map(state -> replica);
            case "getLog", "localLog" -> {
                boolean isFutureLog = args.length > 1 && (boolean) args[1];
                yield isFutureLog ? UNSUPPORTED : Optional.of(replica).filter(log -> log.directory().isDirectory());
            }
            case "localLogOrException", "getPartitionOrException" -> replica;
            default -> UNSUPPORTED;
        };
    }
}
