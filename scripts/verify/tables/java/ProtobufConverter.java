import com.google.protobuf.ByteString;
import com.google.protobuf.UnknownFieldSet;
import java.io.ByteArrayOutputStream;
import java.math.BigDecimal;
import java.nio.ByteBuffer;
import java.time.OffsetDateTime;
import java.time.ZoneOffset;
import java.util.List;
import java.util.Map;
import org.apache.kafka.connect.data.Date;
import org.apache.kafka.connect.data.Field;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.SchemaAndValue;
import org.apache.kafka.connect.data.Struct;
import org.apache.kafka.connect.data.Time;
import org.apache.kafka.connect.storage.Converter;

/**
 * Stands in for Confluent's Protobuf converter with optional.for.nullables and ignore.default.for.nullables, which is
 * not in Maven Central.
 */
public final class ProtobufConverter implements Converter {
    private Subjects subjects;

    @Override
    public void configure(Map<String, ?> settings, boolean isKey) {
        subjects = new Subjects(settings, isKey, "PROTOBUF");
    }

    @Override
    public byte[] fromConnectData(String topic, Schema schema, Object value) {
        if (value == null) {
            return null;
        }
        ByteArrayOutputStream out = Subjects.frame(subjects.id(topic, schema, () -> ProtobufSchema.of(schema)));
        out.write(0); // the first message of the file
        out.writeBytes(bytes(schema, value).toByteArray());
        return out.toByteArray();
    }

    private static void write(UnknownFieldSet.Builder message, int number, Schema schema, Object value) {
        if (value instanceof List<?> list) {
            list.forEach(element -> write(message, number, schema.valueSchema(), element));
        } else if (value instanceof Map<?, ?> map) {
            Schema entry = ProtobufSchema.entry(schema);
            map.forEach((k, v) -> write(message, number, entry, new Struct(entry).put("key", k).put("value", v)));
        } else if (value != null) {
            message.mergeField(number, field(schema, value).build());
        }
    }

    private static UnknownFieldSet.Field.Builder field(Schema schema, Object value) {
        UnknownFieldSet.Field.Builder field = UnknownFieldSet.Field.newBuilder();
        if (value instanceof Boolean flag) {
            return field.addVarint(flag ? 1 : 0);
        } else if (value instanceof Float number) {
            return field.addFixed32(Float.floatToIntBits(number));
        } else if (value instanceof Double number) {
            return field.addFixed64(Double.doubleToLongBits(number));
        } else if (value instanceof Number number && !(value instanceof BigDecimal)) {
            return field.addVarint(number.longValue());
        }
        return field.addLengthDelimited(bytes(schema, value));
    }

    private static ByteString bytes(Schema schema, Object value) {
        if (value instanceof Struct struct) {
            UnknownFieldSet.Builder message = UnknownFieldSet.newBuilder();
            for (Field field : schema.fields()) {
                write(message, field.index() + 1, field.schema(), struct.getWithoutDefault(field.name()));
            }
            return message.build().toByteString();
        } else if (value instanceof BigDecimal number) {
            return message(number.unscaledValue().toByteArray(), number.precision(), number.scale());
        } else if (value instanceof java.util.Date date) {
            OffsetDateTime at = date.toInstant().atOffset(ZoneOffset.UTC);
            return switch (schema.name()) {
                case Date.LOGICAL_NAME -> message(at.getYear(), at.getMonthValue(), at.getDayOfMonth());
                case Time.LOGICAL_NAME -> message(at.getHour(), at.getMinute(), at.getSecond(), at.getNano());
                default -> message(at.toEpochSecond(), at.getNano());
            };
        } else if (value instanceof ByteBuffer buffer) {
            return ByteString.copyFrom(buffer.duplicate());
        }
        return value instanceof String text ? ByteString.copyFromUtf8(text) : ByteString.copyFrom((byte[]) value);
    }

    private static ByteString message(Object... primitives) {
        UnknownFieldSet.Builder message = UnknownFieldSet.newBuilder();
        for (int i = 0; i < primitives.length; i++) {
            write(message, i + 1, null, primitives[i]);
        }
        return message.build().toByteString();
    }

    @Override
    public SchemaAndValue toConnectData(String topic, byte[] value) {
        throw new UnsupportedOperationException("this converter is for source connectors");
    }
}
