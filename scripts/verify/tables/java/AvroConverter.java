import io.apicurio.registry.utils.converter.avro.AvroData;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.util.Map;
import org.apache.avro.generic.GenericDatumWriter;
import org.apache.avro.generic.GenericRecord;
import org.apache.avro.io.EncoderFactory;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.SchemaAndValue;
import org.apache.kafka.connect.errors.DataException;
import org.apache.kafka.connect.storage.Converter;

/**
 * Writes Connect's structs as Avro in Confluent's wire format. Confluent's converter is not in Maven Central, and
 * Apicurio's speaks only to its own registry. So Apicurio's AvroData maps the schemas and values, and Subjects
 * registers the schemas.
 */
public final class AvroConverter implements Converter {
    private final AvroData avro = new AvroData(100);
    private Subjects subjects;

    @Override
    public void configure(Map<String, ?> settings, boolean isKey) {
        subjects = new Subjects(settings, isKey, "AVRO");
    }

    @Override
    public byte[] fromConnectData(String topic, Schema schema, Object value) {
        if (value == null) {
            return null;
        }
        GenericRecord record = (GenericRecord) avro.fromConnectData(schema, value);
        ByteArrayOutputStream out = Subjects.frame(subjects.id(topic, schema, record.getSchema()::toString));
        try {
            new GenericDatumWriter<>(record.getSchema())
                .write(record, EncoderFactory.get().directBinaryEncoder(out, null));
        } catch (IOException e) {
            throw new DataException(e);
        }
        return out.toByteArray();
    }

    @Override
    public SchemaAndValue toConnectData(String topic, byte[] value) {
        throw new UnsupportedOperationException("this converter is for source connectors");
    }
}
