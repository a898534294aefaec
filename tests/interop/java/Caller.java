import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Makes the calls of callers.py with Kafka's own client. */
public final class Caller {
    private static final ObjectMapper JSON = new ObjectMapper();

    private final String bootstrap;
    private final String name;
    private final KafkaProducer<String, String> producer;
    private final KafkaConsumer<String, String> consumer;
    private final Admin admin;
    private volatile KafkaProducer<String, String> job;

    private Caller(String bootstrap, String name) {
        this.bootstrap = bootstrap;
        this.name = name;
        var writing = config(System.getenv("ONE_RETRY") == null ? Map.of() : Map.of("retries", 1));
        producer = new KafkaProducer<>(writing, new StringSerializer(), new StringSerializer());
        var reading = config(Map.of("group.id", name, "auto.offset.reset", "earliest", "enable.auto.commit", false));
        consumer = new KafkaConsumer<>(reading, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(name));
        admin = Admin.create(config(Map.of()));
    }

    public static void main(String[] args) throws Exception {
        var caller = new Caller(args[0], args[1]);
        var lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        lines.lines().forEach(call -> new Thread(() -> caller.report(call)).start());
        Runtime.getRuntime().halt(0);
    }

    private Map<String, Object> config(Map<String, Object> more) {
        Map<String, Object> config = new HashMap<>(more);
        config.put("bootstrap.servers", bootstrap);
        return config;
    }

    private void report(String call) {
        String error = null;
        try {
            switch (call) {
                case "produce" -> produce();
                case "miss" -> producer.send(new ProducerRecord<>("missing", "x")).get();
                case "consume" -> consume();
                case "transact" -> transact();
                case "administer" -> administer();
                default -> throw new IllegalArgumentException(call);
            }
        } catch (Exception failure) {
            error = failure.toString();
        }
        System.out.println(JSON.createObjectNode().put("call", call).put("error", error));
    }

    private void produce() throws Exception {
        var first = producer.send(new ProducerRecord<>(name, 0, null, "x"));
        producer.send(new ProducerRecord<>(name, 1, null, "x")).get();
        first.get();
    }

    private void consume() {
        while (consumer.poll(Duration.ofSeconds(1)).isEmpty()) {
            // Wait for a record.
        }
        consumer.commitSync();
    }

    @SuppressWarnings("removal")
    private void transact() {
        try {
            if (job == null) {
                job = new KafkaProducer<>(config(Map.of("transactional.id", name)), new StringSerializer(), new StringSerializer());
                job.initTransactions();
            }
            job.beginTransaction();
            job.send(new ProducerRecord<>("output", 0, null, "x"));
            var offsets = Map.of(new TopicPartition(name, 0), new OffsetAndMetadata(1));
            job.sendOffsetsToTransaction(offsets, new ConsumerGroupMetadata(name + "-job"));
            job.commitTransaction();
        } catch (RuntimeException failure) {
            job.close(Duration.ZERO);
            job = null;
            throw failure;
        }
    }

    private void administer() throws Exception {
        admin.listTopics().names().get();
        admin.describeCluster().nodes().get();
    }
}
