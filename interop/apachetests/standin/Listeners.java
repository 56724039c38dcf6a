package standin;

import static scala.jdk.javaapi.CollectionConverters.asJava;

import java.io.Closeable;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Properties;
import java.util.TreeMap;
import kafka.cluster.EndPoint;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.security.auth.SecurityProtocol;
import org.apache.kafka.common.security.plain.PlainLoginModule;
import org.apache.kafka.common.utils.Utils;

/**
 * Adapts the listeners in a broker's settings for one start. It chooses ports, and replaces the
 * tests' security plugins by settings with the same effect. A secured broker gets one more listener
 * and super user, for the {@link Probe}.
 */
final class Listeners implements Closeable {
  private static final String PROBE = "PROBE";
  private static final String PROBE_USER = "probe";
  private static final String BUILDER = "principal.builder.class";
  private static final String AUTHORIZER = "authorizer.class.name";

  /** The principals that the tests' builders return, and ours. */
  private static final List<String> USERS =
      List.of(
          "broker",
          "client",
          "server",
          "ANONYMOUS",
          "Unauthorized",
          "User",
          "ThrottledPrincipal",
          "UnboundedPrincipal",
          PROBE_USER);

  int probePort;
  String probeUser; // null: no login is needed

  private final Properties settings;
  private final String interBroker;
  private final List<Relay> relays = new ArrayList<>();
  private final List<String> bound = new ArrayList<>();
  private final List<String> advertised = new ArrayList<>();
  private final Map<String, String> protocols = new TreeMap<>();
  private String brokerUser; // null unless the listener between brokers has a relay
  private boolean anonymousIsSuper;

  /** Changes settings. ports has those of an earlier start, by listener, and gets the new ones. */
  Listeners(KafkaConfig config, Properties settings, Map<String, Integer> ports)
      throws IOException, ClassNotFoundException {
    this.settings = settings;
    interBroker = config.interBrokerListenerName().value();
    replacePlugins();
    for (EndPoint endpoint : asJava(config.listeners())) {
      String name = endpoint.listenerName().value();
      ports.putIfAbsent(name, endpoint.port() != 0 ? endpoint.port() : Server.freePort());
      bind(endpoint, ports.get(name));
    }
    settings.remove(BUILDER);
    for (EndPoint endpoint : asJava(config.effectiveAdvertisedBrokerListeners())) {
      int port =
          endpoint.port() != 0 ? endpoint.port() : ports.get(endpoint.listenerName().value());
      advertised.add(address(endpoint, port));
    }
    if (probePort == 0) {
      addProbe();
    }
    settings.put("listeners", String.join(",", bound));
    if (settings.containsKey("advertised.listeners") || probeUser != null) {
      settings.put("advertised.listeners", String.join(",", advertised));
    }
  }

  boolean hasAuthorizer() {
    return !settings.getProperty(AUTHORIZER, "").isEmpty();
  }

  private void replacePlugins() {
    String authorizer = settings.getProperty(AUTHORIZER, "");
    anonymousIsSuper = authorizer.contains("CredentialsTest$");
    if (anonymousIsSuper) {
      addSuperUser("ANONYMOUS");
    }
    if (anonymousIsSuper || authorizer.contains("SslAdminIntegrationTest")) {
      settings.put(AUTHORIZER, "kafka.security.authorizer.AclAuthorizer");
    }
    if (settings.getProperty(BUILDER, "").matches("kafka.api.Ssl(EndToEnd|Admin).*")) {
      settings.remove(BUILDER);
      settings.put(
          "ssl.principal.mapping.rules",
          "RULE:^O=A server,.*$/server/,RULE:^.*CN=super-user$/server/,"
              + "RULE:^.*CN=client$/client/,DEFAULT");
    }
  }

  private void bind(EndPoint endpoint, int port) throws IOException, ClassNotFoundException {
    String name = endpoint.listenerName().value();
    boolean plain = endpoint.securityProtocol() == SecurityProtocol.PLAINTEXT;
    String ownKey = endpoint.listenerName().configPrefix() + BUILDER;
    String builder = settings.getProperty(ownKey, settings.getProperty(BUILDER));
    settings.remove(ownKey);
    if (builder == null) {
      protocols.put(name, endpoint.securityProtocol().name);
      bound.add(address(endpoint, port));
      if (plain && !hasAuthorizer() && (probePort == 0 || name.equals(interBroker))) {
        probePort = port;
      }
      return;
    }
    if (!plain) {
      throw Attempt.needs("a principal builder");
    }
    Relay relay = new Relay(name, port, builder);
    relays.add(relay);
    bound.add(address(endpoint, relay.brokerPort));
    requirePasswords(name, PROBE_USER);
    if (name.equals(interBroker)) {
      brokerUser = anonymousIsSuper ? PROBE_USER : relay.user();
    }
  }

  private void addProbe() {
    probeUser = PROBE_USER;
    probePort = Server.freePort();
    bound.add(PROBE + "://localhost:" + probePort);
    advertised.add(PROBE + "://localhost:" + probePort);
    requirePasswords(PROBE, Objects.requireNonNullElse(brokerUser, PROBE_USER));
    if (hasAuthorizer()) {
      addSuperUser(PROBE_USER);
    }
    if (brokerUser != null) { // brokers log in themselves, so they must not pass a relay
      settings.remove("security.inter.broker.protocol");
      settings.put("inter.broker.listener.name", PROBE);
      settings.put("sasl.mechanism.inter.broker.protocol", "PLAIN");
      settings.put("sasl.enabled.mechanisms", "PLAIN");
    }
    settings.put("listener.security.protocol.map", Utils.mkString(protocols, "", "", ":", ","));
  }

  private void addSuperUser(String user) {
    settings.merge("super.users", "User:" + user, (others, added) -> others + ";" + added);
  }

  private void requirePasswords(String listener, String ownUser) {
    StringBuilder login = new StringBuilder(PlainLoginModule.class.getName());
    login.append(" required username=\"%s\" password=\"%s\"".formatted(ownUser, Wire.PASSWORD));
    USERS.forEach(user -> login.append(" user_%s=\"%s\"".formatted(user, Wire.PASSWORD)));
    String prefix = new ListenerName(listener).configPrefix();
    protocols.put(listener, "SASL_PLAINTEXT");
    settings.put(prefix + "plain.connections.max.reauth.ms", "0"); // a Wire logs in only once
    settings.put(prefix + "sasl.enabled.mechanisms", "PLAIN");
    settings.put(prefix + "plain.sasl.jaas.config", login + ";");
  }

  private static String address(EndPoint endpoint, int port) {
    return "%s://%s:%d"
        .formatted(endpoint.listenerName().value(), Objects.toString(endpoint.host(), ""), port);
  }

  @Override
  public void close() throws IOException {
    for (Relay relay : relays) {
      relay.close();
    }
  }
}
