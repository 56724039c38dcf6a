import static org.junit.jupiter.api.Assertions.assertEquals;

import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import understudy.Fault;
import understudy.Understudy;

/** The report of each failure has the servers' log. */
class Failing {
  @RegisterExtension static Understudy kafka = new Understudy().brokers(2);

  @Test
  void fails() {
    assertEquals(2, kafka.provoke(Fault.of("kill").broker(1)).broker().getAsInt());
  }

  @AfterAll
  static void failsLater() {
    assertEquals(0, kafka.provoke(Fault.of("stop-ensemble")).done());
  }
}
