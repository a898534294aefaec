package adapter;

import java.io.IOException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.stream.Stream;
import org.apache.kafka.clients.admin.FeatureUpdate;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.message.ApiVersionsRequestData;
import org.apache.kafka.common.message.ApiVersionsResponseData;
import org.apache.kafka.common.message.DescribeConfigsRequestData;
import org.apache.kafka.common.message.DescribeConfigsResponseData;
import org.apache.kafka.common.message.DescribeProducersRequestData;
import org.apache.kafka.common.message.DescribeProducersResponseData;
import org.apache.kafka.common.message.ListOffsetsRequestData;
import org.apache.kafka.common.message.ListOffsetsResponseData;
import org.apache.kafka.common.message.MetadataRequestData;
import org.apache.kafka.common.message.MetadataResponseData;
import org.apache.kafka.common.message.MetadataResponseData.MetadataResponsePartition;
import org.apache.kafka.common.message.UpdateFeaturesRequestData;
import org.apache.kafka.common.message.UpdateFeaturesResponseData;
import org.apache.kafka.common.protocol.ApiMessage;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.DescribeConfigsResponse;
import org.apache.kafka.common.utils.Utils;

/** Asks one particular broker for its view of the cluster. The shims build their answers from these requests. */
final class BrokerClient {
    private final BlumfeldNode node;
    private String listener;
    private String user;
    private BrokerConnection connection;
    private volatile MetadataResponseData lastMetadata = new MetadataResponseData();

    BrokerClient(BlumfeldNode node) {
        this.node = node;
    }

    /** {@code user} is null for a listener without authentication. */
    synchronized void useListener(String listener, String user) {
        this.listener = listener;
        this.user = user;
    }

    /** Sends a request. Repeats it once if the broker has closed an existing connection. */
    synchronized <T extends ApiMessage> T send(ApiMessage request, int version) throws IOException {
        boolean isNewConnection = connection == null;
        try {
            if (isNewConnection) {
                connection = new BrokerConnection(node.port(listener), user);
            }
            return connection.send(request, version);
        } catch (IOException error) {
            disconnect();
            if (isNewConnection) {
                throw error;
            }
            return send(request, version);
        }
    }

    synchronized void disconnect() {
        Utils.closeQuietly(connection, "the adapter's connection");
        connection = null;
    }

    /** Returns the last response for a stopped broker, because tests also read the cache of a stopped Kafka broker. */
    MetadataResponseData metadata() throws IOException {
        if (node.isAlive()) {
            lastMetadata = send(new MetadataRequestData().setTopics(null).setAllowAutoTopicCreation(false), 12);
        }
        return lastMetadata;
    }

    Optional<MetadataResponsePartition> partition(TopicPartition partition) throws IOException {
        return Stream.ofNullable(metadata().topics().find(partition.topic()))
            .flatMap(topic -> topic.partitions().stream())
            .filter(each -> each.partitionIndex() == partition.partition())
            .findFirst();
    }

    Map<String, Uuid> topicIds() throws IOException {
        Map<String, Uuid> ids = new HashMap<>();
        metadata().topics().forEach(topic -> ids.put(topic.name(), topic.topicId()));
        return ids;
    }

    ApiVersionsResponseData apiVersions() throws IOException {
        return send(new ApiVersionsRequestData().setClientSoftwareName("adapter").setClientSoftwareVersion("1"), 4);
    }

    /** Returns whether the cluster has accepted the level. */
    boolean downgradeFeature(String feature, short level) throws IOException {
        var request = new UpdateFeaturesRequestData();
        request.featureUpdates().add(new UpdateFeaturesRequestData.FeatureUpdateKey()
            .setFeature(feature)
            .setMaxVersionLevel(level)
            .setUpgradeType(FeatureUpdate.UpgradeType.SAFE_DOWNGRADE.code()));
        UpdateFeaturesResponseData response = send(request, 2);
        return response.errorCode() == Errors.NONE.code();
    }

    Properties configs(ConfigResource.Type type, String name, boolean onlyDynamic) throws IOException {
        var resource = new DescribeConfigsRequestData.DescribeConfigsResource()
            .setResourceType(type.id())
            .setResourceName(name)
            .setConfigurationKeys(null);
        var request = new DescribeConfigsRequestData().setResources(List.of(resource));
        DescribeConfigsResponseData response = send(request, 4);
        Properties values = new Properties();
        for (var entry : response.results().get(0).configs()) {
            String source = DescribeConfigsResponse.ConfigSource.forId(entry.configSource()).source().name();
            if (entry.value() != null && (!onlyDynamic || source.startsWith("DYNAMIC"))) {
                values.put(entry.name(), entry.value());
            }
        }
        return values;
    }

    /** Returns nothing if the broker is stopped, or responds with an error. */
    Optional<Long> listOffset(TopicPartition partition, int replicaId, long timestamp) throws IOException {
        if (!node.isRunning) {
            return Optional.empty();
        }
        var query = new ListOffsetsRequestData.ListOffsetsPartition()
            .setPartitionIndex(partition.partition())
            .setTimestamp(timestamp);
        var topic = new ListOffsetsRequestData.ListOffsetsTopic()
            .setName(partition.topic())
            .setPartitions(List.of(query));
        var request = new ListOffsetsRequestData().setReplicaId(replicaId).setTopics(List.of(topic));
        ListOffsetsResponseData response = send(request, 7);
        var result = response.topics().get(0).partitions().get(0);
        return result.errorCode() == Errors.NONE.code() ? Optional.of(result.offset()) : Optional.empty();
    }

    List<DescribeProducersResponseData.ProducerState> activeProducers(TopicPartition partition) throws IOException {
        var request = new DescribeProducersRequestData();
        request.topics().add(new DescribeProducersRequestData.TopicRequest()
            .setName(partition.topic())
            .setPartitionIndexes(List.of(partition.partition())));
        DescribeProducersResponseData response = send(request, 0);
        var result = response.topics().get(0).partitions().get(0);
        Errors.forCode(result.errorCode()).maybeThrow(); // An error must not look like an empty list.
        return result.activeProducers();
    }
}
