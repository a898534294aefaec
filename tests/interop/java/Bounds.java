import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.coordinator.group.GroupConfig;
import org.apache.kafka.server.config.AbstractKafkaConfig;
import org.apache.kafka.storage.internals.log.LogConfig;

/** Prints the edge values that Kafka's definitions of broker, topic and group keys accept: kind, key and value. */
public class Bounds {
    private static final List<String> NUMBERS = List.of(
        "-9223372036854775808", "-2147483648", "-2", "-1", "0", "1", "2", "100", "32767", "2147483647", "9223372036854775807");

    public static void main(String[] arguments) {
        print("broker", AbstractKafkaConfig.CONFIG_DEF.configKeys());
        print("topic", LogConfig.configKeys());
        print("group", GroupConfig.CONFIG_DEF.configKeys());
    }

    private static void print(String kind, Map<String, ConfigDef.ConfigKey> keys) {
        for (ConfigDef.ConfigKey key : new TreeMap<>(keys).values()) {
            boolean isNumber = List.of(ConfigDef.Type.SHORT, ConfigDef.Type.INT, ConfigDef.Type.LONG, ConfigDef.Type.DOUBLE).contains(key.type);
            for (String text : isNumber ? NUMBERS : List.of("")) {
                if (accepts(key, text)) {
                    System.out.println(kind + "\t" + key.name + "\t" + text);
                }
            }
        }
    }

    private static boolean accepts(ConfigDef.ConfigKey key, String text) {
        try {
            Object value = ConfigDef.parseType(key.name, text, key.type);
            if (key.validator != null) {
                key.validator.ensureValid(key.name, value);
            }
            return true;
        } catch (RuntimeException refused) {
            return false;
        }
    }
}
