import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashSet;
import java.util.Set;
import understudy.UnderstudyCluster;

/** Starts clusters while other threads start processes, which inherit the JVM's open files. */
class Busy {
  private static final int STARTS = 50;

  public static void main(String[] arguments) {
    for (int i = 0; i < 3; i++) {
      var other = new Thread(Busy::startProcesses);
      other.setDaemon(true);
      other.start();
    }
    Set<String> programs = new HashSet<>();
    for (int i = 0; i < STARTS; i++) {
      UnderstudyCluster kafka = new UnderstudyCluster().start();
      ProcessHandle.current()
          .children()
          .flatMap(child -> child.info().command().stream())
          .filter(command -> command.contains("understudy-"))
          .forEach(programs::add);
      if (!programs.stream().map(Path::of).allMatch(Files::exists)) {
        throw new AssertionError("a program was deleted: " + programs);
      }
      kafka.close();
    }
    System.out.println(STARTS + " starts of " + programs.size() + " program");
  }

  private static void startProcesses() {
    try {
      while (true) {
        new ProcessBuilder("true").start().onExit().join();
      }
    } catch (IOException failure) {
      throw new UncheckedIOException(failure);
    }
  }
}
