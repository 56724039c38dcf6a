import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.HashSet;
import java.util.Set;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import understudy.Understudy;

/** Spring keeps an application for the next class, so the cluster of a base class must stay. */
abstract class InheritedTest {
  private static final Set<String> SEEN = new HashSet<>();

  @RegisterExtension static Understudy kafka = new Understudy();

  @Test
  void hasTheSameCluster() {
    SEEN.add(kafka.bootstrapServers());
    assertEquals(1, SEEN.size());
  }

  static class First extends InheritedTest {}

  static class Second extends InheritedTest {}
}
