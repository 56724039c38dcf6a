package standin;

import java.io.IOException;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Properties;

/** Stands in for EmbeddedZookeeper, with its settings. */
final class Coordinator {
  final int port = Server.freePort();
  final Server server;

  Coordinator() throws Exception {
    Properties settings = new Properties();
    settings.put("clientPort", String.valueOf(port));
    settings.put("clientPortAddress", "127.0.0.1");
    settings.put("tickTime", "800");
    settings.put("maxClientCnxns", "0");
    settings.put("dataDir", Files.createTempDirectory(Attempt.current.folder(), "data").toString());
    if (System.getProperty(Server.AUTH_PROVIDER) != null) {
      settings.put("authProvider.1", System.getProperty(Server.AUTH_PROVIDER));
    }
    Path logins = Path.of(System.getProperty(Server.JAAS_FILE, ""));
    if (Files.isRegularFile(logins) && Files.readString(logins).matches("(?s).*\\bServer *\\{.*")) {
      settings.put(Server.JAAS_FILE, logins.toString());
    }
    server = new Server("coordinator", settings);
    server.await(this::serves);
  }

  private boolean serves() {
    try (Socket socket = new Socket("127.0.0.1", port)) {
      socket.getOutputStream().write("srvr".getBytes());
      return new String(socket.getInputStream().readAllBytes()).contains("Mode");
    } catch (IOException notYet) {
      return false;
    }
  }
}
