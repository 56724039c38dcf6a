package standin;

import java.io.File;
import java.io.IOException;
import java.io.OutputStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.Properties;
import java.util.concurrent.Callable;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.regex.Pattern;

/** One process of understudy. */
final class Server {
  static final String JAAS_FILE = "java.security.auth.login.config";
  static final String AUTH_PROVIDER = "zookeeper.authProvider.1";

  private static final Duration PATIENCE = Duration.ofSeconds(45);
  private static final AtomicInteger portsUsed = new AtomicInteger();

  final Path config;
  final Process process;
  private final Path log;
  private final Attempt attempt = Attempt.current;
  private volatile boolean stopped;

  /** Returns a port below those that the system assigns. The JVM has a network of its own. */
  static int freePort() {
    return 10_000 + portsUsed.incrementAndGet() % 20_000;
  }

  /** Passes on a system property that names a file, if the file still exists. */
  static void inheritFile(Properties settings, String key) {
    String file = System.getProperty(key);
    if (file != null && new File(file).exists()) {
      settings.put(key, file);
    }
  }

  Server(String command, Properties settings) throws IOException {
    config = Files.createTempFile(attempt.folder(), command, ".properties");
    log = Files.createTempFile(attempt.folder(), command, ".log");
    try (OutputStream out = Files.newOutputStream(config)) {
      settings.store(out, null);
    }
    String program = System.getProperty("standin.program");
    process =
        new ProcessBuilder(program, command, "--config", config.toString())
            .redirectErrorStream(true)
            .redirectOutput(log.toFile())
            .start();
    attempt.servers.add(this);
  }

  boolean running() {
    return !stopped && process.isAlive();
  }

  String output() throws IOException {
    return new String(Files.readAllBytes(log), StandardCharsets.UTF_8);
  }

  /** Returns the first value of a key in the log. */
  String logged(String key) throws IOException {
    return Pattern.compile(key + "=\"?([\\w-]+)")
        .matcher(output())
        .results()
        .findFirst()
        .orElseThrow()
        .group(1);
  }

  /** Waits until the server is ready. If it ends instead, the exception has its last line. */
  void await(Callable<Boolean> ready) throws Exception {
    Instant deadline = Instant.now().plus(PATIENCE);
    while (!ready.call()) {
      if (process.waitFor(20, TimeUnit.MILLISECONDS) || Instant.now().isAfter(deadline)) {
        stopped = true;
        process.destroyForcibly();
        String output = output().strip();
        throw new IllegalStateException(
            "did not start: " + output.substring(output.lastIndexOf('\n') + 1));
      }
    }
  }

  /** Shuts the server down in order during a test, and kills it after one. */
  void stop() throws InterruptedException {
    if (!stopped && !process.isAlive()) {
      attempt.fail(new AssertionError("a server exited with " + process.exitValue()));
    }
    stopped = true;
    if (!attempt.over) {
      process.destroy();
      if (!process.waitFor(PATIENCE.toSeconds(), TimeUnit.SECONDS)) {
        attempt.fail(new AssertionError("a server did not stop"));
      }
    }
    process.destroyForcibly().waitFor();
  }
}
