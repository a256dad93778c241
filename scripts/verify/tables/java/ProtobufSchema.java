import java.util.LinkedHashMap;
import java.util.Map;
import org.apache.kafka.connect.data.Date;
import org.apache.kafka.connect.data.Decimal;
import org.apache.kafka.connect.data.Field;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.SchemaBuilder;
import org.apache.kafka.connect.data.Time;
import org.apache.kafka.connect.data.Timestamp;

/** Writes the .proto file for the records of ProtobufConverter. Fields are numbered by their position. */
final class ProtobufSchema {
    private static final String HEAD = """
        syntax = "proto3";
        package %s;
        import "confluent/meta.proto";
        import "confluent/type/decimal.proto";
        import "google/protobuf/timestamp.proto";
        import "google/type/date.proto";
        import "google/type/timeofday.proto";
        """;
    private static final Map<String, String> LOGICAL_TYPES = Map.of(
        Decimal.LOGICAL_NAME, "confluent.type.Decimal", Date.LOGICAL_NAME, "google.type.Date",
        Time.LOGICAL_NAME, "google.type.TimeOfDay", Timestamp.LOGICAL_NAME, "google.protobuf.Timestamp");

    static String of(Schema struct) {
        return HEAD.formatted(struct.name().substring(0, struct.name().lastIndexOf('.'))) + message(struct);
    }

    static Schema entry(Schema map) {
        return SchemaBuilder.struct().name("ConnectDefault1Entry")
            .field("key", map.keySchema()).field("value", map.valueSchema()).build();
    }

    private static String message(Schema struct) {
        StringBuilder fields = new StringBuilder();
        Map<String, String> nested = new LinkedHashMap<>();
        for (Field field : struct.fields()) {
            Schema single = switch (field.schema().type()) {
                case ARRAY -> field.schema().valueSchema();
                case MAP -> entry(field.schema());
                default -> field.schema();
            };
            if (single.type() == Schema.Type.STRUCT) {
                nested.put(type(single), message(single));
            }
            if (single != field.schema()) {
                fields.append("repeated ");
            } else if (single.isOptional()) {
                fields.append("optional ");
            }
            fields.append("%s %s = %d%s;\n".formatted(type(single), field.name(), field.index() + 1, options(single)));
        }
        return "message " + type(struct) + " {\n" + fields + String.join("", nested.values()) + "}\n";
    }

    private static String type(Schema schema) {
        String name = schema.name() == null ? "ConnectDefault1" : schema.name();
        return LOGICAL_TYPES.getOrDefault(name, switch (schema.type()) {
            case INT8, INT16 -> "int32";
            case FLOAT32 -> "float";
            case FLOAT64 -> "double";
            case BOOLEAN -> "bool";
            case STRUCT -> name.substring(name.lastIndexOf('.') + 1);
            default -> schema.type().getName();
        });
    }

    private static String options(Schema schema) {
        if (!Decimal.LOGICAL_NAME.equals(schema.name())) {
            return "";
        }
        String params = "{key: \"scale\", value: \"" + schema.parameters().get("scale") + "\"}";
        String precision = schema.parameters().get("connect.decimal.precision");
        if (precision != null) {
            params += ", {key: \"precision\", value: \"" + precision + "\"}";
        }
        return " [(confluent.field_meta) = {params: [" + params + "]}]";
    }
}
