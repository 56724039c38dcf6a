package standin;

import java.io.Closeable;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import org.apache.kafka.common.security.auth.KafkaPrincipal;
import org.apache.kafka.common.security.auth.KafkaPrincipalBuilder;
import org.apache.kafka.common.security.auth.PlaintextAuthenticationContext;
import org.apache.kafka.common.utils.Utils;

/**
 * Stands in for a test's principal builder, which understudy cannot load. It logs each connection
 * in as the builder's principal, and then copies bytes. A closed socket ends the task that uses it.
 */
final class Relay implements Closeable {
  private static final ExecutorService tasks = Executors.newCachedThreadPool();

  final int brokerPort = Server.freePort();
  private final String listener;
  private final KafkaPrincipalBuilder builder;
  private final ServerSocket entrance;

  Relay(String listener, int port, String builderClass) throws IOException, ClassNotFoundException {
    this.listener = listener;
    builder = Utils.newInstance(builderClass, KafkaPrincipalBuilder.class);
    entrance = new ServerSocket(port, 100, InetAddress.getLoopbackAddress());
    tasks.submit(
        () -> {
          while (true) {
            Socket client = entrance.accept();
            tasks.submit(() -> serve(client));
          }
        });
  }

  /** Asks the builder each time, because tests change its answer. */
  String user() {
    KafkaPrincipal principal =
        builder.build(
            new PlaintextAuthenticationContext(InetAddress.getLoopbackAddress(), listener));
    if (!principal.getPrincipalType().equals(KafkaPrincipal.USER_TYPE)) {
      throw Attempt.needs("a principal builder");
    }
    return principal.getName();
  }

  private long serve(Socket client) throws IOException {
    try (client;
        Wire broker = new Wire(brokerPort, user())) {
      client.setTcpNoDelay(true);
      tasks.submit(() -> copy(client, broker.socket));
      return copy(broker.socket, client);
    }
  }

  private static long copy(Socket from, Socket to) throws IOException {
    try (to) {
      return from.getInputStream().transferTo(to.getOutputStream());
    }
  }

  @Override
  public void close() throws IOException {
    entrance.close();
  }
}
