import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.HashSet;
import java.util.Set;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import understudy.Understudy;

/** This class has a test of its own, and runs first. Its subclass gets the same cluster. */
class Concrete {
  private static final Set<String> SEEN = new HashSet<>();

  @RegisterExtension static Understudy kafka = new Understudy();

  @Test
  void hasTheSameCluster() {
    SEEN.add(kafka.bootstrapServers());
    assertEquals(1, SEEN.size());
  }
}
