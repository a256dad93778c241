import com.fasterxml.jackson.databind.node.JsonNodeFactory;
import com.fasterxml.jackson.databind.node.ObjectNode;
import io.apicurio.registry.utils.converter.avro.AvroData;
import java.io.ByteArrayOutputStream;
import java.util.HashMap;
import java.util.Map;
import org.apache.kafka.connect.data.Decimal;
import org.apache.kafka.connect.data.Field;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.json.JsonConverter;

/**
 * Is JsonConverter with schemas.enable=false, and registers each schema before its first record, as a user of the mode
 * latest does. The schema is a JSON Schema, unless schema.type is AVRO. With schema.ids=true, each record begins with
 * the ID, so that this class stands in for Confluent's JSON Schema converter.
 */
public final class RegisteringJsonConverter extends JsonConverter {
    private Subjects subjects;
    private boolean avro;
    private boolean ids;
    private boolean numericDecimals;

    @Override
    public void configure(Map<String, ?> settings, boolean isKey) {
        Map<String, Object> plain = new HashMap<>(settings);
        plain.put("schemas.enable", "false");
        super.configure(plain, isKey);
        avro = "AVRO".equals(settings.get("schema.type"));
        ids = "true".equals(settings.get("schema.ids"));
        numericDecimals = "NUMERIC".equals(settings.get("decimal.format"));
        subjects = new Subjects(settings, isKey, avro ? "AVRO" : "JSON");
    }

    @Override
    public byte[] fromConnectData(String topic, Schema schema, Object value) {
        byte[] payload = super.fromConnectData(topic, schema, value);
        if (value == null) {
            return ids ? null : payload;
        }
        int id = subjects.id(topic, schema, () -> avro ? avroRecord(schema) : required(schema).toString());
        ByteArrayOutputStream out = ids ? Subjects.frame(id) : new ByteArrayOutputStream();
        out.writeBytes(payload);
        return out.toByteArray();
    }

    private static String avroRecord(Schema schema) {
        org.apache.avro.Schema mapped = new AvroData(100).fromConnectSchema(schema);
        return (mapped.isUnion() ? mapped.getTypes().get(1) : mapped).toString();
    }

    private ObjectNode describe(Schema schema) {
        if (!schema.isOptional()) {
            return required(schema);
        }
        ObjectNode node = JsonNodeFactory.instance.objectNode();
        node.putArray("oneOf").add(node.objectNode().put("type", "null")).add(required(schema));
        return node;
    }

    private ObjectNode required(Schema schema) {
        ObjectNode node = JsonNodeFactory.instance.objectNode();
        String type = schema.type().getName();
        switch (schema.type()) {
            case INT8, INT16, INT32, INT64 -> node.put("type", "integer").put("connect.type", type);
            case FLOAT32, FLOAT64 -> node.put("type", "number").put("connect.type", type);
            case BOOLEAN, STRING -> node.put("type", type);
            case BYTES -> {
                boolean number = numericDecimals && Decimal.LOGICAL_NAME.equals(schema.name());
                node.put("type", number ? "number" : "string").put("connect.type", type);
            }
            case ARRAY -> node.put("type", type).set("items", describe(schema.valueSchema()));
            case MAP -> node.put("type", "object").put("connect.type", type)
                .set("additionalProperties", describe(schema.valueSchema()));
            case STRUCT -> {
                ObjectNode properties = node.put("type", "object").putObject("properties");
                for (Field field : schema.fields()) {
                    properties.set(field.name(), describe(field.schema()).put("connect.index", field.index()));
                }
            }
        }
        if (schema.name() != null) {
            node.put("title", schema.name());
        }
        if (schema.parameters() != null) {
            node.putPOJO("connect.parameters", schema.parameters());
        }
        return node;
    }
}
