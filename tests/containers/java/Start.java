import java.io.IOException;
import java.util.function.Function;
import org.testcontainers.containers.GenericContainer;
import org.testcontainers.kafka.ConfluentKafkaContainer;
import org.testcontainers.kafka.KafkaContainer;
import org.testcontainers.utility.DockerImageName;

/** Starts the image with Testcontainers, prints its address, and stops it at the end of standard input. */
public class Start {
    @SuppressWarnings("deprecation")
    public static void main(String[] arguments) throws IOException {
        var apache = DockerImageName.parse(arguments[0]).asCompatibleSubstituteFor("apache/kafka");
        var confluent = DockerImageName.parse(arguments[0]).asCompatibleSubstituteFor("confluentinc/cp-kafka");
        switch (arguments[1]) {
            case "apache" -> run(new KafkaContainer(apache), each -> each.getBootstrapServers());
            case "confluent" -> run(new ConfluentKafkaContainer(confluent), each -> each.getBootstrapServers());
            default -> run(new org.testcontainers.containers.KafkaContainer(confluent), each -> each.getBootstrapServers());
        }
    }

    static <T extends GenericContainer<T>> void run(T container, Function<T, String> address) throws IOException {
        try (container) {
            container.start();
            System.out.println(address.apply(container));
            System.in.readAllBytes();
        }
    }
}
