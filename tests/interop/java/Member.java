import java.io.IOException;
import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.stream.Collectors;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Kafka's own client as a member of a consumer group; see members.py for what it prints. */
public final class Member {
    private static final Duration POLL = Duration.ofMillis(100);

    public static void main(String[] args) {
        Map<String, Object> config = new HashMap<>(Map.of(
            "bootstrap.servers", args[0],
            "group.id", args[2],
            "session.timeout.ms", args.length > 3 ? 30_000 : 6_000,
            "heartbeat.interval.ms", 500,
            "max.poll.records", 20,
            "auto.offset.reset", "earliest",
            "enable.auto.commit", false));
        if ("consumer".equals(System.getenv("GROUP_PROTOCOL"))) {
            config.put("group.protocol", "consumer");
            config.keySet().removeAll(List.of("session.timeout.ms", "heartbeat.interval.ms"));
        }
        if (args.length > 3) {
            config.put("group.instance.id", args[3]);
        }
        var closing = new AtomicBoolean();
        var watcher = new Thread(() -> waitForEnd(closing));
        watcher.setDaemon(true);
        watcher.start();
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(args[1]), new EventPrinter(consumer));
            while (!closing.get()) {
                Map<Integer, Long> next = new HashMap<>();
                for (ConsumerRecord<String, String> record : consumer.poll(POLL)) {
                    tell("{\"event\": \"record\", \"partition\": %d, \"offset\": %d, \"value\": %s}",
                        record.partition(), record.offset(), record.value());
                    next.put(record.partition(), record.offset() + 1);
                }
                if (!next.isEmpty()) {
                    commit(consumer, next);
                }
            }
        }
    }

    private static void commit(KafkaConsumer<String, String> consumer, Map<Integer, Long> next) {
        try {
            consumer.commitSync();
            next.forEach((partition, offset) ->
                tell("{\"event\": \"committed\", \"partition\": %d, \"offset\": %d}", partition, offset));
        } catch (KafkaException error) {
            tell("{\"event\": \"refused\", \"error\": \"%s\"}", error.getClass().getName());
        }
    }

    private static void waitForEnd(AtomicBoolean closing) {
        try {
            while (System.in.read() != -1) {
                continue;
            }
        } catch (IOException error) {
            System.err.println(error);
        }
        closing.set(true);
    }

    private static synchronized void tell(String format, Object... values) {
        System.out.println(format.formatted(values));
        System.out.flush();
    }

    private record EventPrinter(KafkaConsumer<?, ?> consumer) implements ConsumerRebalanceListener {
        @Override
        public void onPartitionsAssigned(Collection<TopicPartition> added) {
            tellOwned(List.of());
        }

        @Override
        public void onPartitionsRevoked(Collection<TopicPartition> gone) {
            tellOwned(gone);
        }

        private void tellOwned(Collection<TopicPartition> without) {
            String owned = consumer.assignment().stream()
                .filter(partition -> !without.contains(partition))
                .map(partition -> String.valueOf(partition.partition()))
                .collect(Collectors.joining(", "));
            tell("{\"event\": \"assigned\", \"partitions\": [%s]}", owned);
        }
    }
}
