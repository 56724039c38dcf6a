import static org.junit.jupiter.api.Assertions.assertEquals;

import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.MethodOrderer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestMethodOrder;
import org.junit.jupiter.api.extension.RegisterExtension;
import understudy.Fault;
import understudy.Understudy;

/** The tests share a cluster. Each report has only its own part of the log. */
@TestMethodOrder(MethodOrderer.MethodName.class)
class Sharing {
  @RegisterExtension static Understudy kafka = new Understudy().brokers(2);

  @Test
  void firstPasses() {
    assertEquals(1, kafka.provoke(Fault.of("pause").broker(2)).done());
  }

  @Test
  void secondFails() {
    assertEquals(0, kafka.provoke(Fault.of("kill").broker(2)).done());
  }

  @AfterAll
  static void failsAfterTheStop() {
    kafka.provoke(Fault.of("stop-ensemble"));
    kafka.close();
    assertEquals(0, kafka.log().length());
  }
}
