import static org.junit.jupiter.api.Assertions.assertEquals;

import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import understudy.Fault;
import understudy.Understudy;

/** The report of this test has the servers' log. */
class Failing {
  @RegisterExtension Understudy kafka = new Understudy().brokers(2);

  @Test
  void fails() {
    assertEquals(2, kafka.provoke(Fault.of("kill").broker(1)).broker().getAsInt());
  }
}
