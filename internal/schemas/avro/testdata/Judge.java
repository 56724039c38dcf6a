import java.io.*;
import java.nio.charset.StandardCharsets;
import java.util.*;
import org.apache.avro.*;

/** Answers each line of its input with what Apache's library says. Tabs separate the words of a line. */
public class Judge {
  public static void main(String[] args) throws IOException {
    var in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    var out = new PrintWriter(System.out, false, StandardCharsets.UTF_8);
    for (String line; (line = in.readLine()) != null; ) {
      String[] words = line.split("\t");
      try {
        out.println(words[0].equals("print") ? print(words) : compare(words[1], words[2]));
      } catch (RuntimeException | StackOverflowError e) {
        out.println("refused: " + e.toString().replace('\n', ' '));
      }
    }
    out.flush();
  }

  /** Prints the last of some schemas. Those before it are its references. */
  @SuppressWarnings("deprecation")
  static String print(String[] words) {
    var parser = new Schema.Parser(NameValidator.STRICT_VALIDATOR);
    var references = new ArrayList<Schema>();
    for (int i = 1; i < words.length - 1; i++) {
      references.add(parser.parse(words[i]));
    }
    return parser.parse(words[words.length - 1]).toString(references, false);
  }

  static String compare(String reader, String writer) {
    var result = SchemaCompatibility.checkReaderWriterCompatibility(new Schema.Parser().parse(reader), new Schema.Parser().parse(writer));
    return result.getType().toString();
  }
}
