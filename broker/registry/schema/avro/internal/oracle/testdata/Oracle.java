import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.util.ArrayList;
import java.util.List;
import org.apache.avro.AvroRuntimeException;
import org.apache.avro.NameValidator;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;

/** Reads a JSON array of pairs of schema.Source, and writes an outcome of oracle_test.go for each. */
public class Oracle {
  public static void main(String[] args) throws Exception {
    ObjectMapper json = new ObjectMapper();
    ArrayNode outcomes = json.createArrayNode();
    for (JsonNode pair : json.readTree(System.in)) {
      ObjectNode outcome = outcomes.addObject();
      ArrayNode texts = outcome.putArray("Texts");
      ArrayNode errors = outcome.putArray("Errors");
      Schema a = parse(pair.get(0), texts, errors);
      Schema b = parse(pair.get(1), texts, errors);
      if (a != null && b != null) {
        outcome.putArray("Verdicts").add(verdict(a, b)).add(verdict(b, a));
      }
    }
    json.writeValue(System.out, outcomes);
  }

  /** Adds the schema's text, or an empty text and an error. */
  @SuppressWarnings("deprecation") // Nothing else prints a schema without its references.
  static Schema parse(JsonNode source, ArrayNode texts, ArrayNode errors) {
    boolean lenient = source.get("Lenient").asBoolean();
    Schema.Parser parser = new Schema.Parser(lenient ? NameValidator.NO_VALIDATION : NameValidator.UTF_VALIDATOR);
    parser.setValidateDefaults(!lenient);
    try {
      List<Schema> imports = new ArrayList<>();
      for (JsonNode imported : source.get("Imports")) {
        imports.add(parser.parse(imported.get("Text").asText()));
      }
      Schema schema = parser.parse(source.get("Text").asText());
      texts.add(schema.toString(imports, false));
      return schema;
    } catch (RuntimeException e) {
      texts.add("");
      errors.add(e.toString());
      return null;
    }
  }

  static String verdict(Schema reader, Schema writer) {
    try {
      return SchemaCompatibility.checkReaderWriterCompatibility(reader, writer).getType().name();
    } catch (AvroRuntimeException e) {
      if (e.getMessage().contains("matches multiple fields")) {
        return "AMBIGUOUS_FIELD_ALIAS";
      }
      throw e;
    }
  }
}
