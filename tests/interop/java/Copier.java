import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.ProducerFencedException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Kafka's own client as a copier; see copiers.py for its arguments and output. */
public final class Copier {
    public static void main(String[] args) {
        String group = args[3];
        int batch = Integer.parseInt(args[5]);
        Map<String, Object> consuming = Map.of(
            "bootstrap.servers", args[0],
            "group.id", group,
            "session.timeout.ms", 6000,
            "heartbeat.interval.ms", 500,
            "max.poll.records", batch,
            "isolation.level", "read_committed",
            "auto.offset.reset", "earliest",
            "enable.auto.commit", false);
        Map<String, Object> producing = Map.of(
            "bootstrap.servers", args[0],
            "transactional.id", args[4],
            "transaction.timeout.ms", 10_000);
        var bytes = new ByteArrayDeserializer();
        try (var consumer = new KafkaConsumer<>(consuming, bytes, bytes)) {
            consumer.subscribe(List.of(args[1]));
            while (true) {
                try (var producer = new KafkaProducer<>(producing, new ByteArraySerializer(), new ByteArraySerializer())) {
                    producer.initTransactions();
                    System.out.println("ready");
                    copy(consumer, producer, args[2]);
                } catch (ProducerFencedException error) {
                    System.out.println("fenced");
                    return;
                } catch (KafkaException error) {
                    System.err.println(error);
                }
            }
        }
    }

    /** Copies forever. Throws any error that aborting the transaction cannot resolve. */
    private static void copy(
        KafkaConsumer<byte[], byte[]> consumer, KafkaProducer<byte[], byte[]> producer, String output
    ) {
        while (true) {
            ConsumerRecords<byte[], byte[]> records = consumer.poll(Duration.ofMillis(100));
            if (records.isEmpty()) {
                continue;
            }
            producer.beginTransaction();
            try {
                Map<TopicPartition, OffsetAndMetadata> next = new HashMap<>();
                for (ConsumerRecord<byte[], byte[]> record : records) {
                    producer.send(new ProducerRecord<>(output, record.partition(), record.key(), record.value()));
                    next.put(new TopicPartition(record.topic(), record.partition()),
                        new OffsetAndMetadata(record.offset() + 1));
                }
                producer.sendOffsetsToTransaction(next, consumer.groupMetadata());
                producer.commitTransaction();
                System.out.println(records.count());
            } catch (ProducerFencedException error) {
                throw error;
            } catch (KafkaException error) {
                System.err.println(error);
                producer.abortTransaction();
                rewind(consumer);
            }
        }
    }

    /** Seeks back to the group's committed offsets. */
    private static void rewind(KafkaConsumer<byte[], byte[]> consumer) {
        var committed = consumer.committed(consumer.assignment());
        for (TopicPartition partition : consumer.assignment()) {
            OffsetAndMetadata offset = committed.get(partition);
            if (offset == null) {
                consumer.seekToBeginning(List.of(partition));
            } else {
                consumer.seek(partition, offset);
            }
        }
    }
}
