import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.util.Arrays;
import java.util.List;
import java.util.Objects;

/** Reads the commands of doc.go, and answers them. */
abstract class Driver {
    static String servers;
    private static int[] version;

    /** Runs a command, and returns its results. */
    abstract List<String> run(String command, List<String> words) throws Exception;

    void serve(String[] args) throws IOException {
        servers = args[0];
        version = numbers(args[1]);
        PrintStream answers = System.out;
        System.setOut(System.err); // some libraries log there
        var in = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = in.readLine()) != null; ) {
            List<String> words = List.of(line.split(" +"));
            try {
                answers.println("ok " + String.join(" ", run(words.get(0), words.subList(1, words.size()))));
            } catch (Throwable e) {
                e.printStackTrace();
                answers.println("failed " + e.toString().replace('\n', ' '));
            }
        }
        System.exit(0);
    }

    /** Reports whether the client has this version, or a later one. */
    static boolean since(String first) {
        return Arrays.compare(version, numbers(first)) >= 0;
    }

    private static int[] numbers(String text) {
        return Arrays.stream(text.split("\\.")).mapToInt(Integer::parseInt).toArray();
    }

    static void expect(Object want, Object got) {
        if (!Objects.equals(want, got)) {
            throw new AssertionError("got " + got + ", want " + want);
        }
    }
}
