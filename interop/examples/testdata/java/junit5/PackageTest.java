import static java.util.stream.Collectors.toList;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.Admin;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.function.Executable;
import understudy.Fault;
import understudy.Understudy;
import understudy.UnderstudyException;

/** What the package promises, next to the example. */
class PackageTest {
  private static final Set<String> SHARED = new HashSet<>();

  @RegisterExtension
  static Understudy kafka =
      new Understudy()
          .brokers(3)
          .setting("num.partitions", 2)
          .topic("orders")
          .topic("prices", 4, 2, Map.of("cleanup.policy", "compact"));

  @RegisterExtension Understudy own = new Understudy();

  @AfterEach
  void bothStillRun() {
    SHARED.add(kafka.bootstrapServers());
    assertEquals(List.of(), own.faults());
  }

  @AfterAll
  static void theTestsHaveSharedOneCluster() {
    assertEquals(Set.of(kafka.bootstrapServers()), SHARED);
  }

  @Test
  void topicsAreReplicated() throws Exception {
    assertEquals(List.of(3, 3), inSync("orders"));
    assertEquals(List.of(2, 2, 2, 2), inSync("prices"));
  }

  @Test
  void faultsLastUntilHeal() {
    assertEquals(2, kafka.provoke(Fault.of("kill").broker(2)).broker().getAsInt());
    kafka.provoke(Fault.of("delay").request("Produce").delay(Duration.ofMillis(5)).count(2));
    var happened = kafka.faults().stream().map(fault -> fault.fault() + " " + fault.done());
    assertEquals(List.of("kill 1", "delay 0"), happened.collect(toList()));
    kafka.heal();
    assertEquals(List.of(), kafka.faults());
  }

  @Test
  void mistakesAreNamed() {
    refused("\\\"größe\\n<", () -> kafka.provoke(Fault.of("\"größe\n<")));
    refused("did you mean num.partitions", new Understudy().setting("num.partition", 2)::start);
    var stopped = new Understudy().start();
    stopped.close();
    refused("stopped", stopped::heal);
  }

  @Test
  void parallelClustersHaveTheirOwnPorts() {
    var clusters =
        IntStream.range(0, 4).parallel().mapToObj(i -> new Understudy().start()).collect(toList());
    assertEquals(4, clusters.stream().map(Understudy::bootstrapServers).distinct().count());
    clusters.forEach(Understudy::close);
  }

  private static List<Integer> inSync(String topic) throws Exception {
    try (var admin = Admin.create(Map.of("bootstrap.servers", kafka.bootstrapServers()))) {
      var described = admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic);
      return described.partitions().stream().map(one -> one.isr().size()).collect(toList());
    }
  }

  private static void refused(String text, Executable mistake) {
    String message = assertThrows(UnderstudyException.class, mistake).getMessage();
    assertTrue(message.contains(text), message);
  }
}
