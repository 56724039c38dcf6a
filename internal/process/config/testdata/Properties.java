import java.io.ByteArrayInputStream;
import java.io.DataInputStream;
import java.io.PrintStream;
import java.util.HexFormat;
import java.util.TreeMap;

import static java.nio.charset.StandardCharsets.UTF_8;

/** Reads texts from stdin, each after its length, and prints what java.util.Properties finds in each. */
public class Properties {
    public static void main(String[] args) throws Exception {
        var texts = new DataInputStream(System.in);
        var out = new PrintStream(System.out, false);
        for (int left = texts.readInt(); left > 0; left--) {
            var properties = new java.util.Properties();
            properties.load(new ByteArrayInputStream(texts.readNBytes(texts.readInt())));
            var line = new StringBuilder();
            new TreeMap<>(properties).forEach((key, value) -> line.append(hex(key)).append('=').append(hex(value)).append(' '));
            out.println(line.toString().trim());
        }
        out.flush();
    }

    private static String hex(Object text) {
        return HexFormat.of().formatHex(((String) text).getBytes(UTF_8));
    }
}
