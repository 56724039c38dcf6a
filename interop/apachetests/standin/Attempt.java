package standin;

import java.io.IOException;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Instant;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.kafka.common.utils.Utils;
import org.apache.log4j.AppenderSkeleton;
import org.apache.log4j.Level;
import org.apache.log4j.Logger;
import org.apache.log4j.PatternLayout;
import org.apache.log4j.spi.LoggingEvent;

/** One execution of one test: its servers, its failures and its log. */
final class Attempt {
  /** What the Go program learns of an attempt. */
  public record Result(
      String test, boolean served, boolean crashed, List<String> failures, String log) {}

  static final Attempt NONE = new Attempt("");
  static volatile Attempt current = NONE;

  private static final int FAILURES_MAX = 40;
  private static final int LOG_MAX = 300_000;

  /**
   * Methods that depend on a failed comparison being thrown. Scala has inlined TestUtils.retry into
   * the local functions checkConfig.
   */
  private static final Pattern NEEDS_THROW =
      Pattern.compile(
          "retry.*|tryUntil.*|waitForConfigOnServer|wait(Until|For)(True|Condition)"
              + "|computeUntilTrue|assertThrows|assertNotNull|assertInstanceOf"
              + "|checkConfig\\$\\d+");

  final String name;
  final Instant began = Instant.now();
  final List<Server> servers = new CopyOnWriteArrayList<>();
  final TieredStore store = new TieredStore();

  /** By the KafkaServer that each stands in for. */
  final Map<Object, Broker> brokers = new ConcurrentHashMap<>();

  /** Whether only the test's clean-up is left. */
  volatile boolean over;

  private final List<Throwable> failures = new CopyOnWriteArrayList<>();
  private final StringBuffer clientLog = new StringBuffer();
  private volatile boolean inapplicable;
  private Path folder;

  Attempt(String name) {
    this.name = name;
  }

  /** Returns a folder that is deleted after the test. */
  synchronized Path folder() throws IOException {
    if (folder == null) {
      folder = Files.createTempDirectory("servers");
    }
    return folder;
  }

  /**
   * Returns the error for a test that needs something that only a broker in its JVM has. The test
   * fails even if it catches the error. Later failures are consequences, and do not count.
   */
  static Error needs(String what) {
    Error error = new Error("needs " + what);
    current.fail(error);
    current.inapplicable = true;
    return error;
  }

  void fail(Throwable cause) {
    if (!inapplicable) {
      failures.add(cause);
    }
  }

  /**
   * Records a failed comparison, if the test can continue after it. Then a known difference, such
   * as the text of an error, does not hide the rest of the test.
   */
  boolean continuesAfter(AssertionError failure) {
    if (inapplicable
        || failures.size() >= FAILURES_MAX
        || Arrays.stream(failure.getStackTrace())
            .map(StackTraceElement::getMethodName)
            .anyMatch(NEEDS_THROW.asMatchPredicate())) {
      return false;
    }
    fail(failure);
    return true;
  }

  /** Ends the servers, and deletes their files. */
  Result finish() throws IOException, InterruptedException {
    over = true;
    for (Broker broker : brokers.values()) {
      broker.shutdown();
    }
    StringWriter log = new StringWriter();
    failures.forEach(failure -> failure.printStackTrace(new PrintWriter(log)));
    log.append("==== clients\n").append(clientLog);
    boolean crashed = false;
    for (Server server : servers) {
      server.stop();
      String output = server.output();
      crashed |= Stream.of("panic", "fatal error:", "DATA RACE").anyMatch(output::contains);
      log.append("==== server\n").append(Files.readString(server.config));
      log.append(output.substring(Math.max(0, output.length() - LOG_MAX)));
    }
    if (folder != null) {
      Utils.delete(folder.toFile());
    }
    List<String> lines = failures.stream().map(Attempt::inOneLine).distinct().toList();
    return new Result(
        name,
        !servers.isEmpty() || !Runner.OURS,
        crashed,
        lines,
        crashed || !lines.isEmpty() ? log.toString() : "");
  }

  /** Returns the line of the test at which a failure happened, and its text. */
  private static String inOneLine(Throwable failure) {
    Throwable root = failure;
    while (root.getCause() != null) {
      root = root.getCause();
    }
    String place =
        Arrays.stream(failure.getStackTrace())
            .map(frame -> frame.getFileName() + ":" + frame.getLineNumber())
            .filter(frame -> frame.matches(".*(Test|Action)\\.(scala|java):.*"))
            .findFirst()
            .orElse("");
    String text = root.toString();
    if (failure instanceof AssertionError) {
      text = failure.getMessage() + (root == failure ? "" : " <- " + root);
    }
    return "%s %.900s".formatted(place, text.replaceAll("\\s+", " "));
  }

  /** Sends the warnings of clients to the log of the current attempt. */
  static void collectClientLogs() {
    PatternLayout format = new PatternLayout("%d{ABSOLUTE} %p %c{1} %m%n");
    Logger.getRootLogger().setLevel(Level.WARN);
    Logger.getRootLogger()
        .addAppender(
            new AppenderSkeleton() {
              @Override
              protected void append(LoggingEvent event) {
                if (current.clientLog.length() < LOG_MAX) {
                  current.clientLog.append(format.format(event));
                }
              }

              @Override
              public void close() {}

              @Override
              public boolean requiresLayout() {
                return false;
              }
            });
  }
}
