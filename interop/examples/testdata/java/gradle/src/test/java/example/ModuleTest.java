package example;

import static org.junit.jupiter.api.Assertions.assertEquals;

import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import understudy.Fault;
import understudy.Understudy;

/** The extension works on the module path, with JUnit 6. */
class ModuleTest {
  @RegisterExtension static Understudy kafka = new Understudy();

  @Test
  void runsInModule() {
    assertEquals("understudy", Understudy.class.getModule().getName());
    assertEquals(1, kafka.provoke(Fault.of("restart").broker(1)).done());
  }
}
