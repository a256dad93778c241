import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.net.URI;
import java.net.URLConnection;
import java.nio.ByteBuffer;
import java.util.HashMap;
import java.util.Map;
import java.util.function.Supplier;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.errors.DataException;

/** Registers a converter's schemas under the subjects that Confluent's naming strategies give them. */
final class Subjects {
    private record Version(String topic, Schema schema) {}

    private static final ObjectMapper JSON = new ObjectMapper();

    private final Map<Version, Integer> ids = new HashMap<>();
    private final String registry;
    private final String strategy;
    private final String suffix;
    private final String type;

    Subjects(Map<String, ?> settings, boolean isKey, String type) {
        this.registry = (String) settings.get("schema.registry.url");
        this.strategy = String.valueOf(settings.get("subject.name.strategy"));
        this.suffix = isKey ? "-key" : "-value";
        this.type = type;
    }

    /** Returns the ID of a schema, and registers its text if it is new. */
    int id(String topic, Schema schema, Supplier<String> text) {
        return ids.computeIfAbsent(new Version(topic, schema), version -> register(subject(version), text.get()));
    }

    /** Returns a stream that begins as Confluent's wire format does. */
    static ByteArrayOutputStream frame(int id) {
        ByteArrayOutputStream out = new ByteArrayOutputStream();
        out.writeBytes(ByteBuffer.allocate(5).put((byte) 0).putInt(id).array());
        return out;
    }

    private String subject(Version version) {
        return switch (strategy) {
            case "RecordNameStrategy" -> version.schema().name();
            case "TopicRecordNameStrategy" -> version.topic() + "-" + version.schema().name();
            default -> version.topic() + suffix;
        };
    }

    private int register(String subject, String text) {
        try {
            URLConnection call = URI.create(registry + "/subjects/" + subject + "/versions").toURL().openConnection();
            call.setRequestProperty("Content-Type", "application/vnd.schemaregistry.v1+json");
            call.setDoOutput(true);
            JSON.writeValue(call.getOutputStream(), Map.of("schemaType", type, "schema", text));
            return JSON.readTree(call.getInputStream()).get("id").asInt();
        } catch (IOException e) {
            throw new DataException("registering a schema of " + subject + ": " + text, e);
        }
    }
}
