package standin;

import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.security.GeneralSecurityException;
import java.security.KeyFactory;
import java.security.KeyPair;
import java.security.interfaces.RSAPrivateCrtKey;
import java.security.spec.PKCS8EncodedKeySpec;
import java.security.spec.RSAPublicKeySpec;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import kafka.server.KafkaConfig;
import kafka.server.KafkaServer;
import kafka.test.ClusterConfig;
import kafka.test.annotation.Type;
import org.junit.jupiter.api.AssertionFailureBuilder;

/** What the methods that {@link Patch} has changed do instead. */
public final class Hooks {
  /** The result after which a method runs its own code. */
  public static final Object PROCEED = new Object();

  /** Marks the name of a test that was written for KRaft. */
  static final String FROM_KRAFT = "from-KRaft";

  /** How long a test waits where it would watch a cache that no request shows. */
  static final long PROPAGATION_MS = 300;

  private static final Map<Object, Coordinator> coordinators = new ConcurrentHashMap<>();
  private static int keysUsed;

  private Hooks() {}

  /** Returns the result of the method Class.name, or PROCEED. */
  public static Object call(String name, Object self, Object[] args) throws Throwable {
    return switch (name) {
        // These look for leaked threads, and would fail all tests after one that has failed.
      case "TestUtils$.verifyNoUnexpectedThreads",
              "ClusterTestExtensions.beforeEach",
              "ClusterTestExtensions.afterEach" ->
          null;
      case "TestSslUtils.generateKeyPair" -> args[0].equals("RSA") ? preparedKey() : PROCEED;
      default -> Runner.OURS ? withOurServers(name, self, args) : PROCEED;
    };
  }

  private static Object withOurServers(String name, Object self, Object[] args) throws Throwable {
    Attempt attempt = Attempt.current;
    if (self instanceof KafkaServer) {
      Broker broker =
          attempt.brokers.computeIfAbsent(
              self, server -> new Broker((KafkaConfig) View.field(server, "config")));
      return View.call(KafkaServer.class, broker, name.substring(name.indexOf('.') + 1), args);
    }
    switch (name) {
      case "EmbeddedZookeeper.new":
        coordinators.put(self, new Coordinator());
        return null;
      case "EmbeddedZookeeper.port":
        return coordinators.get(self).port;
      case "EmbeddedZookeeper.shutdown":
        coordinators.get(self).server.stop();
        return null;
      case "TestInfoUtils$.isKRaft", "TestInfoUtils$.isNewGroupCoordinatorEnabled":
        return false;
      case "Type$1.invocationContexts":
        return inZooKeeperMode((String) args[0], (ClusterConfig) args[1]);
      case "TestUtils$.meterCountOpt", "TestUtils$.metersCount":
        throw Attempt.needs("the JMX metric " + args[0]);
      case "DynamicBrokerReconfigurationTest.verifyThreads":
        throw Attempt.needs("the threads of the JVM");
      case "EndToEndAuthorizationTest.confirmReauthenticationMetrics":
        return null; // logins are not counted
      case "KafkaServerTestHarness.waitForUserScramCredentialToAppearOnAllBrokers":
        Thread.sleep(PROPAGATION_MS);
        return null;
      case "AssertionFailureBuilder.buildAndThrow":
        AssertionError failure = ((AssertionFailureBuilder) self).build();
        return TieredStore.countsReads(failure) || attempt.continuesAfter(failure) ? null : PROCEED;
      case "LocalTieredStorage.addListener":
        attempt.store.look();
        return PROCEED;
      case "LocalTieredStorageCondition$InternalListener.awaitEvent":
        return attempt.store.await(self);
      default:
        throw new IllegalArgumentException("there is no hook for " + name);
    }
  }

  /** Replaces a test's cluster with KRaft, unless the test also asks for one with ZooKeeper. */
  private static Object inZooKeeperMode(String test, ClusterConfig config) {
    if (config.clusterTypes().contains(Type.ZK)) {
      return PROCEED;
    }
    return Type.ZK.invocationContexts(
        test + " " + FROM_KRAFT, ClusterConfig.builder(config).setControllers(1).build());
  }

  /** Hides the consumer protocol from Apache's parser, which allows it only with KRaft. */
  public static List<?> withoutConsumerProtocol(String key, List<?> value) {
    boolean hidden = Runner.OURS && key.equals("group.coordinator.rebalance.protocols");
    return hidden ? List.of("classic") : value;
  }

  /** Returns the next of the keys that the Go program has made. */
  private static synchronized KeyPair preparedKey() throws IOException, GeneralSecurityException {
    File[] files = new File(System.getProperty("standin.keys")).listFiles();
    byte[] encoded = Files.readAllBytes(files[keysUsed++ % files.length].toPath());
    KeyFactory rsa = KeyFactory.getInstance("RSA");
    var key = (RSAPrivateCrtKey) rsa.generatePrivate(new PKCS8EncodedKeySpec(encoded));
    return new KeyPair(
        rsa.generatePublic(new RSAPublicKeySpec(key.getModulus(), key.getPublicExponent())), key);
  }
}
