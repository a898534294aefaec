import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import kafka.docker.KafkaDockerWrapper$;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.utils.Utils;
import scala.jdk.javaapi.CollectionConverters;

/** Reads a JSON list of containers, and prints what Apache's image and Kafka's parser make of each. Starts no broker. */
public class ReadConfigs {
    public static void main(String[] arguments) throws Exception {
        ObjectMapper json = new ObjectMapper();
        List<Object> results = new ArrayList<>();
        for (JsonNode container : json.readTree(System.in)) {
            Map<String, String> variables = new HashMap<>();
            container.get("variables").properties().forEach(it -> variables.put(it.getKey(), it.getValue().asText()));
            try {
                results.add(read(Path.of(container.get("root").asText()), variables));
            } catch (Exception error) {
                results.add(Map.of("error", error.toString()));
            }
        }
        json.writeValue(System.out, results);
    }

    static Map<String, Object> read(Path root, Map<String, String> variables) throws Exception {
        KafkaDockerWrapper$.MODULE$.prepareServerConfigs(
                root.resolve("etc/kafka/docker"),
                root.resolve("mnt/shared/config"),
                root,
                scala.collection.immutable.Map.from(CollectionConverters.asScala(variables)));
        KafkaConfig config = KafkaConfig.fromProps(Utils.loadProps(root.resolve("server.properties").toString()), false);
        Map<Integer, String> protocols = new HashMap<>();
        for (var each : CollectionConverters.asJava(config.listeners())) {
            protocols.put(each.port(), each.securityProtocol().name);
        }
        return Map.of("protocols", protocols, "directory", config.logDirs().get(0));
    }
}
