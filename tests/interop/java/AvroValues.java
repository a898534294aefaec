import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.ByteArrayOutputStream;
import java.math.BigDecimal;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import org.apache.avro.Conversion;
import org.apache.avro.Conversions;
import org.apache.avro.Schema;
import org.apache.avro.data.TimeConversions;
import org.apache.avro.generic.GenericData;
import org.apache.avro.generic.GenericDatumReader;
import org.apache.avro.generic.GenericDatumWriter;
import org.apache.avro.generic.GenericFixed;
import org.apache.avro.generic.GenericRecord;
import org.apache.avro.io.DecoderFactory;
import org.apache.avro.io.EncoderFactory;

/** Reads a list of {schema, data} with Apache Avro. Prints for each its meaning, its bytes again, and Avro's JSON. */
public final class AvroValues {
    private static final ObjectMapper JSON = new ObjectMapper();
    private static final GenericData LOGICAL = new GenericData();

    public static void main(String[] args) throws Exception {
        LOGICAL.addLogicalTypeConversion(new Conversions.DecimalConversion());
        for (Class<?> each : TimeConversions.class.getClasses()) {
            LOGICAL.addLogicalTypeConversion((Conversion<?>) each.getConstructor().newInstance());
        }
        for (JsonNode job : JSON.readTree(System.in)) {
            Schema schema = new Schema.Parser().parse(job.get("schema").asText());
            var decoder = DecoderFactory.get().binaryDecoder(job.get("data").binaryValue(), null);
            Object value = new GenericDatumReader<>(schema).read(null, decoder);
            var out = new ByteArrayOutputStream();
            new GenericDatumWriter<>(schema).write(value, EncoderFactory.get().directBinaryEncoder(out, null));
            String meaning = JSON.writeValueAsString(meaning(schema, value));
            var text = new ByteArrayOutputStream();
            var encoder = EncoderFactory.get().jsonEncoder(schema, text);
            new GenericDatumWriter<>(schema).write(value, encoder);
            encoder.flush();
            var result = Map.of("value", meaning, "data", out.toByteArray(), "json", text.toByteArray());
            System.out.println(JSON.writeValueAsString(result));
        }
    }

    /** Logical types are Java's texts, and a branch is named if it is an object or one of several. */
    private static Object meaning(Schema schema, Object value) {
        var conversion = LOGICAL.getConversionFor(schema.getLogicalType());
        if (conversion != null) {
            Object logical = Conversions.convertToLogicalType(value, schema, schema.getLogicalType(), conversion);
            return logical instanceof BigDecimal ? logical : logical.toString();
        }
        var members = new LinkedHashMap<String, Object>();
        switch (schema.getType()) {
            case UNION:
                Schema branch = schema.getTypes().get(GenericData.get().resolveUnion(schema, value));
                boolean hasChoice = schema.getTypes().size() > (schema.isNullable() ? 2 : 1);
                boolean isObject = value instanceof Map || value instanceof GenericRecord;
                boolean isNamed = value != null && (hasChoice || isObject);
                return isNamed ? Map.of(branch.getFullName(), meaning(branch, value)) : meaning(branch, value);
            case RECORD:
                for (var field : schema.getFields()) {
                    members.put(field.name(), meaning(field.schema(), ((GenericRecord) value).get(field.pos())));
                }
                return members;
            case MAP:
                ((Map<?, ?>) value).forEach((key, each) -> members.put(key.toString(), meaning(schema.getValueType(), each)));
                return members;
            case ARRAY:
                return ((List<?>) value).stream().map(each -> meaning(schema.getElementType(), each)).toList();
            case BYTES:
                return StandardCharsets.ISO_8859_1.decode(((ByteBuffer) value).duplicate()).toString();
            case FIXED:
                return new String(((GenericFixed) value).bytes(), StandardCharsets.ISO_8859_1);
            case STRING:
            case ENUM:
                return value.toString();
            default:
                return value;
        }
    }
}
