package standin;

import java.io.IOException;
import java.time.Instant;
import java.util.Collection;
import java.util.HashMap;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Properties;
import kafka.controller.KafkaController;
import kafka.log.LogManager;
import kafka.log.remote.RemoteLogManager;
import kafka.network.SocketServer;
import kafka.server.KafkaApis;
import kafka.server.KafkaConfig;
import kafka.server.QuotaFactory.QuotaManagers;
import kafka.server.ReplicaManager;
import kafka.server.metadata.ZkMetadataCache;
import kafka.zk.KafkaZkClient;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.config.types.Password;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.requests.DescribeConfigsResponse.ConfigSource;
import org.apache.kafka.common.security.token.delegation.internals.DelegationTokenCache;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.coordinator.group.GroupCoordinator;
import org.apache.kafka.metadata.BrokerState;
import org.apache.kafka.server.authorizer.Authorizer;
import org.apache.zookeeper.client.ZKClientConfig;
import scala.Option;

/**
 * Stands in for one KafkaServer: it turns the test's configuration into a process. The public
 * methods are those of KafkaServer, SocketServer and KafkaApis; see {@link View}.
 */
final class Broker {
  final KafkaConfig config;
  final MetadataView metadata = new MetadataView(this);
  private final LogsView logs = new LogsView(this);
  private final SocketServer socketServer = View.of(SocketServer.class, this);
  private final Properties original = new Properties();
  private final Map<String, Integer> ports = new HashMap<>();
  private final Map<ConfigSource, Properties> dynamic = new HashMap<>();
  private Instant dynamicRead = Instant.EPOCH;
  private volatile Server server;
  private Listeners listeners;
  private Probe probe;
  private KafkaZkClient zkClient;

  Broker(KafkaConfig config) {
    this.config = config;
    // Several clusters and JVMs share the processors, and a stall must not count as a failure.
    original.put("zookeeper.session.timeout.ms", "18000");
    original.put("understudy.silence.timeout.ms", "5000");
    config
        .originals()
        .forEach(
            (key, value) -> {
              if (value != null) {
                original.put(key, text(value));
              }
            });
    // With the tests' default, Apache's first retention is over before its broker serves. Ours
    // would come in the middle of a test, and delete its records, whose timestamps are from 1970.
    String secondCheck = original.getProperty("log.retention.check.interval.ms", "300000");
    original.replace("log.initial.task.delay.ms", "100", secondCheck);
    // The tests' default is a version that was never released.
    if (original.getProperty("inter.broker.protocol.version", "").startsWith("4.")) {
      original.remove("inter.broker.protocol.version");
    }
  }

  private static String text(Object value) {
    if (value instanceof Collection<?> list) {
      return String.join(",", list.stream().map(Broker::text).toList());
    }
    if (value instanceof Password password) {
      return password.value();
    }
    return value instanceof Class<?> type ? type.getName() : value.toString();
  }

  boolean running() {
    return server != null && server.running();
  }

  Probe probe() {
    if (!running()) {
      throw Attempt.needs("the memory of a stopped broker");
    }
    return probe;
  }

  long epoch() throws IOException {
    return Long.parseLong(server.logged("brokerEpoch"));
  }

  public void startup() throws Exception {
    if (running()) {
      return;
    }
    Properties settings = new Properties();
    settings.putAll(original);
    Server.inheritFile(settings, Server.JAAS_FILE);
    Server.inheritFile(settings, "java.security.krb5.conf");
    Attempt.current.store.adapt(settings);
    listeners = new Listeners(config, settings, ports);
    probe = new Probe(listeners);
    settings.put("understudy.http.address", probe.httpAddress);
    if (Attempt.current.name.contains("UncleanLeaderElectionTest")) {
      UncleanElections.register();
    }
    server = new Server("broker", settings);
    server.await(() -> server.output().contains("Kafka Server started"));
    config._brokerId_$eq(Integer.parseInt(server.logged("KafkaServer id"))); // it may be generated
    if (Boolean.parseBoolean(settings.getProperty("remote.log.storage.system.enable"))) {
      TieredStore.askForMetadataTopic(probe);
    }
  }

  public void shutdown() throws IOException, InterruptedException {
    if (server == null) {
      return;
    }
    logs.remember();
    server.stop();
    Utils.closeAll(probe, listeners);
    if (zkClient != null) {
      zkClient.close();
      zkClient = null;
    }
  }

  public void awaitShutdown() throws InterruptedException {
    if (server != null) {
      server.process.waitFor();
    }
  }

  public boolean isShutdown() {
    return !running();
  }

  public BrokerState brokerState() {
    return running() ? BrokerState.RUNNING : BrokerState.NOT_RUNNING;
  }

  public int brokerId() {
    return config.brokerId();
  }

  public String clusterId() throws IOException {
    return server.logged("clusterId");
  }

  public int boundPort(ListenerName listener) {
    return ports.get(listener.value());
  }

  /** Tests call this very often, so only those about changes of settings get the current ones. */
  public synchronized KafkaConfig config() throws IOException {
    if (running()
        && !Attempt.current.over
        && Attempt.current.name.matches(".*(Dynamic|AlterConfig|ReturnsConfigs).*")
        && Instant.now().isAfter(dynamicRead.plusMillis(50))) {
      var target = config.dynamicConfig();
      if (dynamic.isEmpty()) {
        target.initialize(Option.empty(), Option.empty());
      }
      changed(ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG)
          .ifPresent(settings -> target.updateDefaultConfig(settings, false));
      changed(ConfigSource.DYNAMIC_BROKER_CONFIG)
          .ifPresent(settings -> target.updateBrokerConfig(brokerId(), settings, false));
      dynamicRead = Instant.now();
    }
    return config;
  }

  private Optional<Properties> changed(ConfigSource source) throws IOException {
    Properties now = probe.settings(ConfigResource.Type.BROKER, brokerId(), source);
    Properties before = Objects.requireNonNullElse(dynamic.put(source, now), new Properties());
    return now.equals(before) ? Optional.empty() : Optional.of(now);
  }

  public KafkaZkClient zkClient() {
    if (zkClient == null) {
      zkClient =
          KafkaZkClient.apply(
              config.zkConnect(),
              /* isSecure= */ false,
              /* sessionTimeoutMs= */ 15_000,
              /* connectionTimeoutMs= */ 10_000,
              /* maxInFlightRequests= */ 100,
              Time.SYSTEM,
              /* name= */ "probe",
              new ZKClientConfig(),
              /* metricGroup= */ "probe",
              /* metricType= */ "probe",
              /* createChrootIfNecessary= */ false,
              /* enableEntityConfigControllerCheck= */ false);
    }
    return zkClient;
  }

  public SocketServer socketServer() {
    return socketServer;
  }

  public KafkaApis dataPlaneRequestProcessor() {
    return View.of(KafkaApis.class, this);
  }

  public ZkMetadataCache metadataCache() {
    return View.of(ZkMetadataCache.class, metadata);
  }

  public KafkaController kafkaController() {
    return View.of(KafkaController.class, new ControllerView(this));
  }

  public LogManager logManager() {
    return View.of(LogManager.class, logs);
  }

  public LogManager getLogManager() {
    return logManager();
  }

  public ReplicaManager replicaManager() {
    return View.of(ReplicaManager.class, logs);
  }

  public Option<Authorizer> authorizer() {
    return Option.when(
        listeners.hasAuthorizer(), () -> View.of(Authorizer.class, new AuthorizerView(this)));
  }

  public QuotaManagers quotaManagers() {
    return View.of(QuotaManagers.class, new ManagersView(this));
  }

  public Option<RemoteLogManager> remoteLogManagerOpt() {
    return Option.apply(View.of(RemoteLogManager.class, new ManagersView(this)));
  }

  public GroupCoordinator groupCoordinator() {
    return View.of(GroupCoordinator.class, new ManagersView(this));
  }

  public DelegationTokenCache tokenCache() {
    return View.of(DelegationTokenCache.class, new ManagersView(this));
  }
}
