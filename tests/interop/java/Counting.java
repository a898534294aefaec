import java.time.Duration;
import java.util.Arrays;
import java.util.Properties;
import java.util.concurrent.CountDownLatch;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.JoinWindows;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.KTable;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.kstream.StreamJoined;
import org.apache.kafka.streams.kstream.TimeWindows;

/**
 * A worker of a Kafka Streams application that counts exactly once, and writes every count that it comes to.
 *
 * words: each word of the topic `lines`. pairs: those of `left` and `right` that have the same key, by key, in one window.
 * orders: the rows of `orders`, by the value of the row of `customers` that their own value refers to.
 */
public final class Counting {
    private static final Duration WINDOW = Duration.ofDays(1);

    public static void main(String[] args) throws InterruptedException {
        String bootstrap = args[0];
        String application = args[1];
        var config = new Properties();
        config.put(StreamsConfig.APPLICATION_ID_CONFIG, application);
        config.put(StreamsConfig.BOOTSTRAP_SERVERS_CONFIG, bootstrap);
        config.put(StreamsConfig.STATE_DIR_CONFIG, args[3]);
        config.put(StreamsConfig.PROCESSING_GUARANTEE_CONFIG, StreamsConfig.EXACTLY_ONCE_V2);
        config.put(StreamsConfig.REPLICATION_FACTOR_CONFIG, 3);
        config.put(StreamsConfig.COMMIT_INTERVAL_MS_CONFIG, 100);
        config.put(StreamsConfig.STATESTORE_CACHE_MAX_BYTES_CONFIG, 0);
        config.put(StreamsConfig.DEFAULT_KEY_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        config.put(StreamsConfig.DEFAULT_VALUE_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        config.put(StreamsConfig.GROUP_PROTOCOL_CONFIG, args[4]);
        if (args.length > 5) {
            config.put(StreamsConfig.mainConsumerPrefix("group.instance.id"), args[5]);
        }
        if (args[4].equals("classic")) {
            config.put(StreamsConfig.consumerPrefix("session.timeout.ms"), 6000);
            config.put(StreamsConfig.consumerPrefix("heartbeat.interval.ms"), 500);
        }
        config.put(StreamsConfig.consumerPrefix("auto.offset.reset"), "earliest");
        config.put(StreamsConfig.producerPrefix("transaction.timeout.ms"), 5000);

        var builder = new StreamsBuilder();
        switch (args[2]) {
            case "words" -> words(builder, application);
            case "pairs" -> pairs(builder, application);
            case "orders" -> orders(builder, application);
            default -> throw new IllegalArgumentException(args[2]);
        }
        var streams = new KafkaStreams(builder.build(), config);
        streams.setUncaughtExceptionHandler(error -> {
            error.printStackTrace();
            return StreamThreadExceptionResponse.REPLACE_THREAD;
        });
        streams.setStateListener((now, before) -> System.out.println(now));
        Runtime.getRuntime().addShutdownHook(new Thread(() -> streams.close(Duration.ofSeconds(10))));
        streams.start();
        new CountDownLatch(1).await();
    }

    private static void words(StreamsBuilder builder, String application) {
        builder.<String, String>stream(application + "-lines")
            .flatMapValues(line -> Arrays.asList(line.split(" ")))
            .groupBy((key, word) -> word)
            .count()
            .toStream()
            .to(application + "-counts", Produced.with(Serdes.String(), Serdes.Long()));
    }

    private static void orders(StreamsBuilder builder, String application) {
        KTable<String, String> orders = builder.table(application + "-orders");
        KTable<String, String> customers = builder.table(application + "-customers");
        orders.join(customers, (String customer) -> customer, (customer, city) -> city)
            .groupBy((order, city) -> KeyValue.pair(city, order))
            .count()
            .toStream()
            .to(application + "-counts", Produced.with(Serdes.String(), Serdes.Long()));
    }

    private static void pairs(StreamsBuilder builder, String application) {
        var strings = Consumed.with(Serdes.String(), Serdes.String());
        KStream<String, String> left = builder.stream(application + "-left", strings);
        KStream<String, String> right = builder.stream(application + "-right", strings);
        left.join(right, (one, other) -> one + other, JoinWindows.ofTimeDifferenceWithNoGrace(WINDOW),
                StreamJoined.with(Serdes.String(), Serdes.String(), Serdes.String()))
            .groupBy((key, pair) -> key.split("-")[0], Grouped.with(Serdes.String(), Serdes.String()))
            .windowedBy(TimeWindows.ofSizeWithNoGrace(WINDOW))
            .count()
            .toStream((window, count) -> window.key())
            .to(application + "-counts", Produced.with(Serdes.String(), Serdes.Long()));
    }
}
