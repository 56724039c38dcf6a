package standin;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.reflect.Method;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.time.Instant;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.regex.Pattern;
import javax.security.auth.login.Configuration;
import org.junit.jupiter.api.extension.ConditionEvaluationResult;
import org.junit.jupiter.api.extension.ExecutionCondition;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.InvocationInterceptor;
import org.junit.jupiter.api.extension.ReflectiveInvocationContext;
import org.junit.jupiter.params.provider.ValueSource;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.launcher.Launcher;
import org.junit.platform.launcher.LauncherDiscoveryRequest;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/**
 * Runs classes of Apache's tests, one test at a time. It reads a {@link Job} from each line of
 * stdin. To descriptor 3 it writes a line for each test, and an empty line after each job.
 */
public final class Runner
    implements ExecutionCondition, InvocationInterceptor, TestExecutionListener {
  /** A line of the plan, and the tests of it that have a result already. */
  public record Job(
      String className, boolean kraft, String methods, String only, Set<String> skip) {}

  /** Whether understudy takes the place of Apache's servers. */
  static final boolean OURS = !System.getProperty("standin.program", "").isEmpty();

  private static final Duration TEST_LIMIT = Duration.ofMinutes(4);
  private static final ObjectMapper JSON = new ObjectMapper();
  private static final Map<String, Integer> timesNamed = new HashMap<>();
  private static PrintStream results;
  private static Job job;

  public static void main(String[] args) throws IOException {
    BufferedReader jobs = new BufferedReader(new InputStreamReader(System.in));
    System.setIn(InputStream.nullInputStream()); // some tools ask questions
    results = new PrintStream(new FileOutputStream("/dev/fd/3"), true, StandardCharsets.UTF_8);
    Attempt.collectClientLogs();
    Thread tests = Thread.currentThread();
    Executors.newSingleThreadScheduledExecutor()
        .scheduleWithFixedDelay(() -> giveUpIfHung(tests), 1, 1, TimeUnit.SECONDS);

    Launcher launcher = LauncherFactory.create();
    for (String line = jobs.readLine(); line != null; line = jobs.readLine()) {
      job = JSON.readValue(line, Job.class);
      timesNamed.clear();
      try {
        launcher.execute(request(), new Runner());
      } catch (RuntimeException | LinkageError e) {
        failClass(e);
      }
      results.println();
    }
    Runtime.getRuntime().halt(0); // tests leave threads behind
  }

  private static LauncherDiscoveryRequest request() {
    return LauncherDiscoveryRequestBuilder.request()
        .selectors(DiscoverySelectors.selectClass(job.className()))
        .configurationParameter("junit.jupiter.extensions.autodetection.enabled", "true")
        .configurationParameter("junit.jupiter.execution.timeout.mode", "disabled")
        .configurationParameter(
            "junit.jupiter.params.displayname.default", "{displayName}.{argumentsWithNames}")
        .build();
  }

  /** Selects the tests of the job, and begins an attempt for each. */
  @Override
  public ConditionEvaluationResult evaluateExecutionCondition(ExtensionContext context) {
    String id = context.getUniqueId();
    if (!id.contains("[method:") && !id.contains("-invocation:")) {
      return ConditionEvaluationResult.enabled("contains tests");
    }
    Method method = context.getRequiredTestMethod();
    String variant = variant(context);
    String name = (job.className() + "#" + method.getName() + " " + variant).trim();
    int times = timesNamed.merge(name, 1, Integer::sum);
    if (times > 1) {
      name += " (" + times + ")";
    }
    if (!fitsMode(method, variant)
        || job.skip().contains(name)
        || !method.getName().contains(job.methods())
        || !Pattern.compile(job.only()).matcher(method.getName()).find()) {
      return ConditionEvaluationResult.disabled("not in the job");
    }
    Attempt.current = new Attempt(name);
    return ConditionEvaluationResult.enabled("in the job");
  }

  /** Returns a test's parameters, without those that differ from run to run. */
  private static String variant(ExtensionContext context) {
    return context
        .getDisplayName()
        .replace("\"", "")
        .replaceFirst("^" + context.getRequiredTestMethod().getName() + "(\\(.*?\\))?[. ]?", "")
        .replaceAll("\\[\\d+\\] |,? MetadataVersion=\\S*|, recordTimestamp=\\d+", "")
        .replaceAll("\\s+", " ")
        .trim();
  }

  /** A job has either the variants for ZooKeeper mode, or those that only exist for KRaft. */
  private static boolean fitsMode(Method method, String variant) {
    boolean forKraft = variant.matches(".*(kraft|Raft|zkMigration).*");
    if (!job.kraft()) {
      return !forKraft;
    }
    ValueSource quorums = method.getAnnotation(ValueSource.class);
    return variant.contains(Hooks.FROM_KRAFT)
        || variant.contains("groupProtocol=consumer")
        || forKraft && quorums != null && !List.of(quorums.strings()).contains("zk");
  }

  @Override
  public void interceptTestMethod(
      Invocation<Void> test, ReflectiveInvocationContext<Method> method, ExtensionContext context)
      throws Throwable {
    try {
      test.proceed();
    } finally {
      Attempt.current.over = true;
    }
  }

  @Override
  public void interceptTestTemplateMethod(
      Invocation<Void> test, ReflectiveInvocationContext<Method> method, ExtensionContext context)
      throws Throwable {
    interceptTestMethod(test, method, context);
  }

  @Override
  public void executionSkipped(TestIdentifier test, String reason) {
    Attempt.current = Attempt.NONE;
  }

  @Override
  public void executionFinished(TestIdentifier test, TestExecutionResult result) {
    if (Attempt.current == Attempt.NONE) {
      result.getThrowable().ifPresent(Runner::failClass);
      return;
    }
    Thread.interrupted();
    result.getThrowable().ifPresent(Attempt.current::fail);
    report(Attempt.current);
    Attempt.current = Attempt.NONE;
    // What a failed set-up leaves behind must not reach the next test.
    System.clearProperty(Server.JAAS_FILE);
    System.clearProperty(Server.AUTH_PROVIDER);
    Configuration.setConfiguration(null);
  }

  private static void failClass(Throwable cause) {
    Attempt attempt = new Attempt(job.className());
    attempt.fail(cause);
    report(attempt);
  }

  private static synchronized void report(Attempt attempt) {
    try {
      results.println(JSON.writeValueAsString(attempt.finish()));
    } catch (IOException | InterruptedException e) {
      e.printStackTrace();
      Runtime.getRuntime()
          .halt(1); // JUnit would ignore an exception, and the test would be missing
    }
  }

  /** Fails a test that hangs, and ends the JVM. The next one continues the job. */
  private static synchronized void giveUpIfHung(Thread tests) {
    Attempt attempt = Attempt.current;
    if (attempt == Attempt.NONE || Instant.now().isBefore(attempt.began.plus(TEST_LIMIT))) {
      return;
    }
    Throwable where = new AssertionError("out of time");
    where.setStackTrace(tests.getStackTrace());
    attempt.fail(where);
    report(attempt);
    Runtime.getRuntime().halt(1);
  }
}
