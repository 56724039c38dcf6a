import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.stream.Collectors.toList;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.net.URI;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.common.Node;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import understudy.Fault;
import understudy.UnderstudyCluster;
import understudy.UnderstudyException;

/** Fixed ports, SASL and TLS, with Apache's client. */
class ListenersTest {
  @ParameterizedTest
  @ValueSource(strings = {"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"})
  void clientsUseEveryListenerAfterHeal(String mechanism) throws Exception {
    var protocols = List.of("SASL_SSL", "SASL_PLAINTEXT", "SSL", "PLAINTEXT");
    try (var kafka = new UnderstudyCluster().brokers(2).setting("broker.id", 0)) {
      kafka.setting("sasl.enabled.mechanisms", mechanism).setting("ssl.client.auth", "required");
      protocols.forEach(kafka::listener);
      assertEquals(mechanism, kafka.endpoint().mechanism());
      assertEquals(0, kafka.provoke(Fault.of("kill").broker(0)).broker().getAsInt());
      kafka.heal();
      for (String protocol : protocols) {
        assertEquals(List.of(0, 1), brokerIds(kafka.endpoint(protocol).properties()));
      }
    }
  }

  @Test
  void passwordsCanHaveAnyCharacter() throws Exception {
    String password = "a \"b\" \\c;";
    try (var kafka = new UnderstudyCluster().listener("SASL_PLAINTEXT").user("admin", password)) {
      assertEquals(password, kafka.endpoint().password());
      assertEquals(List.of(1), brokerIds(kafka.endpoint().properties()));
    }
  }

  @Test
  void unknownListenersAreNamed() {
    try (var kafka = new UnderstudyCluster()) {
      var refused = assertThrows(UnderstudyException.class, () -> kafka.endpoint("SSL"));
      assertEquals("there is no listener SSL: the cluster has PLAINTEXT", refused.getMessage());
    }
  }

  @Test
  void fixedPorts() {
    String[] free = System.getenv("FREE_PORTS").split(" ");
    int[] ports = Arrays.stream(free).mapToInt(Integer::parseInt).toArray();
    try (var kafka = new UnderstudyCluster().ports(ports[0]).zookeeperPort(ports[1])) {
      kafka.listener("PLAINTEXT").listener("SSL", "outside", ports[2]);
      String outside = kafka.endpoint("outside").bootstrapServers();
      assertEquals(
          Arrays.stream(free).map(port -> "127.0.0.1:" + port).collect(toList()),
          List.of(kafka.bootstrapServers(), kafka.zookeeper(), outside));
      var second = new UnderstudyCluster().ports(ports[0]);
      String message = assertThrows(UnderstudyException.class, second::start).getMessage();
      assertTrue(message.contains("already in use"), message);
    }
  }

  @Test
  void schemaRegistry() throws Exception {
    try (var kafka = new UnderstudyCluster()) {
      assertThrows(UnderstudyException.class, kafka::schemaRegistry);
    }
    try (var kafka = new UnderstudyCluster().withSchemaRegistry()) {
      String url = kafka.schemaRegistry().url();
      assertEquals(Map.of("schema.registry.url", url), kafka.schemaRegistry().properties());
      try (var answer = URI.create(url + "/subjects").toURL().openStream()) {
        assertEquals("[]", new String(answer.readAllBytes(), UTF_8).trim());
      }
    }
  }

  private static List<Integer> brokerIds(Map<String, Object> properties) throws Exception {
    try (var admin = Admin.create(properties)) {
      var nodes = admin.describeCluster().nodes().get();
      return nodes.stream().map(Node::id).sorted().collect(toList());
    }
  }
}
