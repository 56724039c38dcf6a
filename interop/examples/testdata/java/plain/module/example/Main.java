package example;

import understudy.UnderstudyCluster;

/** Starts a cluster from a module. */
class Main {
  public static void main(String[] arguments) {
    try (var kafka = new UnderstudyCluster().start()) {
      System.out.println(kafka.bootstrapServers());
    }
  }
}
