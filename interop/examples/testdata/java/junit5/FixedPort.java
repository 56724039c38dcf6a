import static org.junit.jupiter.api.Assertions.assertEquals;

import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import understudy.Understudy;

/** The cluster of a class without subclasses ends with it, so the next class can have its port. */
class FixedPort {
  static final int PORT = Integer.parseInt(System.getenv("FREE_PORTS").split(" ")[0]);

  static class First {
    @RegisterExtension static Understudy kafka = new Understudy().ports(PORT);

    @Test
    void hasThePort() {
      assertEquals("127.0.0.1:" + PORT, kafka.bootstrapServers());
    }
  }

  static class Second {
    @RegisterExtension static Understudy kafka = new Understudy().listener("SSL", PORT);

    @Test
    void hasThePort() {
      assertEquals("127.0.0.1:" + PORT, kafka.endpoint("SSL").bootstrapServers());
    }
  }
}
