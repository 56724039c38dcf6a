import java.io.BufferedReader;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.Base64;
import org.apache.kafka.common.utils.Exit;

/**
 * Runs Kafka's command-line tools in one JVM, which saves most of their time. Each line of stdin is a
 * call: the main class, a text to wait for in the output, stdin, and the arguments. For each, it prints a
 * line with the exit status, stdout and stderr. All fields are in base64, except the status.
 */
public class RunTools {
    private static class Ended extends Error { }

    private static final ByteArrayOutputStream output = new ByteArrayOutputStream(), errors = new ByteArrayOutputStream();
    private static String result;

    // Scala's tools keep the first System.in that they see, so all calls share one.
    private static class Input extends ByteArrayInputStream {
        Input() { super(new byte[0]); }

        void refill(byte[] data) { buf = data; pos = 0; count = data.length; }
    }

    private static final Input input = new Input();

    // Only the first exit counts: some tools catch Ended, print it, and exit again.
    private static void note(int status) {
        Base64.Encoder base64 = Base64.getEncoder();
        if (result == null)
            result = status + " " + base64.encodeToString(output.toByteArray()) + " " + base64.encodeToString(errors.toByteArray());
    }

    private static void end(int status, String message) {
        note(status);
        throw new Ended();
    }

    public static void main(String[] args) throws Exception {
        BufferedReader calls = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        PrintStream results = System.out;
        System.setIn(input);
        Exit.setExitProcedure(RunTools::end);
        Exit.setHaltProcedure(RunTools::end);
        Exit.setShutdownHookAdder((name, hook) -> { });
        for (String line; (line = calls.readLine()) != null; results.println(result)) {
            String[] fields = line.split(" ", -1);
            for (int i = 0; i < fields.length; i++)
                fields[i] = new String(Base64.getDecoder().decode(fields[i]), StandardCharsets.UTF_8);
            String[] arguments = java.util.Arrays.copyOfRange(fields, 3, fields.length);
            do {
                output.reset();
                errors.reset();
                result = null;
                input.refill(fields[2].getBytes(StandardCharsets.UTF_8));
                System.setOut(new PrintStream(output, true));
                System.setErr(new PrintStream(errors, true));
                try {
                    Class.forName(fields[0]).getMethod("main", String[].class).invoke(null, (Object) arguments);
                    note(0);
                } catch (java.lang.reflect.InvocationTargetException e) {
                    e.getCause().printStackTrace();
                    note(1); // as a JVM does
                }
            } while (!output.toString(StandardCharsets.UTF_8).contains(fields[1]));
        }
        System.exit(0); // tools that failed can leave threads
    }
}
