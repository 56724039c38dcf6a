/** With this file, Gradle puts the jars on the module path. */
open module example {
  requires org.junit.jupiter.api;
  requires understudy;
}
