import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import org.apache.avro.NameValidator;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;

/**
 * Adds the verdict of Avro's Java library to each JSON line of its input. The tests of proto/schema run it:
 *
 * <pre>go test ./proto/schema -run TestJavaAvro -update</pre>
 *
 * A line with "schema" and "references" gets "text" or "error". A line with "reader" and "writer", which count earlier
 * lines from 1, gets "compatible" if both are valid, and is dropped otherwise.
 *
 * The settings are those of Confluent's serializers, and of its registry with schema.validate.new.schemas=false:
 * defaults and namespaces are not validated, and names may have any letters.
 */
public class Verdicts {
  public static void main(String[] args) throws Exception {
    var out = new PrintStream(System.out, true, StandardCharsets.UTF_8);
    var schemas = new ArrayList<Schema>();
    var lines = new ObjectMapper().readerFor(ObjectNode.class).<ObjectNode>readValues(System.in);
    while (lines.hasNext()) {
      ObjectNode line = lines.next();
      if (line.has("schema")) {
        schemas.add(parse(line));
        out.println(line);
        continue;
      }
      Schema reader = schemas.get(line.get("reader").asInt() - 1);
      Schema writer = schemas.get(line.get("writer").asInt() - 1);
      if (reader != null && writer != null) {
        out.println(line.put("compatible", compatible(reader, writer)));
      }
    }
  }

  @SuppressWarnings("deprecation")
  static Schema parse(ObjectNode line) {
    try {
      var parser = new Schema.Parser(NameValidator.NO_VALIDATION).setValidateDefaults(false);
      List<Schema> references = new ArrayList<>();
      for (JsonNode reference : line.path("references")) {
        references.add(parser.parse(reference.asText()));
      }
      Schema schema = parser.parse(line.get("schema").asText());
      for (String name : names(schema, new HashSet<>(), new ArrayList<>())) {
        if (!NameValidator.UTF_VALIDATOR.validate(name).isOK()) {
          throw new IllegalArgumentException(name);
        }
      }
      line.put("text", schema.toString(references, false));
      return schema;
    } catch (RuntimeException e) {
      line.put("error", e.getClass().getSimpleName());
      return null;
    }
  }

  /** Collects the names of types, fields and symbols. */
  static List<String> names(Schema schema, Set<String> records, List<String> found) {
    switch (schema.getType()) {
      case RECORD -> {
        found.add(schema.getName());
        if (records.add(schema.getFullName())) {
          for (Schema.Field field : schema.getFields()) {
            found.add(field.name());
            names(field.schema(), records, found);
          }
        }
      }
      case ENUM -> {
        found.add(schema.getName());
        found.addAll(schema.getEnumSymbols());
      }
      case FIXED -> found.add(schema.getName());
      case ARRAY -> names(schema.getElementType(), records, found);
      case MAP -> names(schema.getValueType(), records, found);
      case UNION -> schema.getTypes().forEach(branch -> names(branch, records, found));
      default -> { }
    }
    return found;
  }

  /** The registry counts an exception as an incompatibility. */
  static boolean compatible(Schema reader, Schema writer) {
    try {
      var check = SchemaCompatibility.checkReaderWriterCompatibility(reader, writer);
      return check.getResult().getIncompatibilities().isEmpty();
    } catch (RuntimeException e) {
      return false;
    }
  }
}
