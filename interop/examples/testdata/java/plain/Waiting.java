import understudy.UnderstudyCluster;

/** Runs a cluster until it is killed. */
class Waiting {
  public static void main(String[] arguments) throws InterruptedException {
    System.out.println(new UnderstudyCluster().start().bootstrapServers());
    Thread.currentThread().join();
  }
}
