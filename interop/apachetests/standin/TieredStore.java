package standin;

import java.io.File;
import java.io.IOException;
import java.time.Duration;
import java.time.Instant;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.CountDownLatch;
import org.apache.kafka.common.message.MetadataRequestData;
import org.apache.kafka.server.log.remote.storage.LocalTieredStorage;

/**
 * The directory of a test's tiered storage. Tests wait for events of Apache's plugin
 * LocalTieredStorage; here the files take their place. Files do not show which broker has written
 * them, nor how often they were read.
 */
final class TieredStore {
  private static final String PLUGIN = "remote.log.storage.manager.class.name";
  private static final Duration PATIENCE = Duration.ofSeconds(30);

  private final Set<File> seen = new HashSet<>();
  private String dir;

  static boolean countsReads(AssertionError failure) {
    return String.valueOf(failure.getMessage()).startsWith("Number of fetch requests from broker");
  }

  /** Gives a broker the directory. The plugins that store nothing are replaced by real ones. */
  void adapt(Properties settings) throws IOException {
    if (settings.getProperty(PLUGIN, "").contains("NoOp")) {
      settings.put(PLUGIN, LocalTieredStorage.class.getName());
      settings.remove("remote.log.metadata.manager.class.name");
      settings.put("rlmm.config.remote.log.metadata.topic.replication.factor", "1");
      settings.put("rlmm.config.remote.log.metadata.topic.num.partitions", "1");
    }
    if (LocalTieredStorage.class.getName().equals(settings.get(PLUGIN))) {
      String key =
          settings.getProperty("remote.log.storage.manager.impl.prefix", "rsm.config.") + "dir";
      settings.putIfAbsent(key, Attempt.current.folder().toString());
      dir = settings.getProperty(key);
      settings.put("understudy.remote.delete.delay.ms", "0");
    }
  }

  /** Apache's brokers create this topic at their start, and ours after the first tiered topic. */
  static void askForMetadataTopic(Probe probe) throws IOException {
    var topic = new MetadataRequestData.MetadataRequestTopic().setName("__remote_log_metadata");
    probe.ask(new MetadataRequestData().setTopics(List.of(topic)), 9);
  }

  /** Returns Apache's plugin, with which tests read what our brokers have written. */
  LocalTieredStorage reader(int broker) {
    LocalTieredStorage plugin = new LocalTieredStorage();
    plugin.configure(Map.of("dir", dir, "broker.id", broker));
    return plugin;
  }

  /** Notes the segments that exist now, so that their deletion can be seen. */
  void look() {
    for (File partition : LogsView.files(new File(dir, "kafka-tiered-storage"), ".*")) {
      seen.addAll(LogsView.files(partition, ".*\\.log"));
    }
  }

  /** Waits until as many segments are copied, or deleted, as a test's listener expects. */
  boolean await(Object listener) throws InterruptedException {
    Object condition = View.field(listener, "condition");
    long wanted = ((CountDownLatch) View.field(listener, "latch")).getCount();
    Instant deadline = Instant.now().plus(PATIENCE);
    long found;
    do {
      look();
      found = seen.stream().filter(segment -> meets(condition, segment)).count();
      Thread.sleep(100); // also after the last look: a segment's indexes follow it
    } while (found < wanted && Instant.now().isBefore(deadline));
    return found >= wanted;
  }

  private static boolean meets(Object condition, File segment) {
    String partition = View.field(condition, "topicPartition").toString();
    if (!segment.getParentFile().getName().startsWith(partition + "-")) {
      return false;
    }
    if (!View.field(condition, "eventType").toString().equals("COPY_SEGMENT")) {
      return !segment.exists();
    }
    Integer baseOffset = (Integer) View.field(condition, "baseOffset");
    return baseOffset == null || Long.parseLong(segment.getName().split("-")[0]) == baseOffset;
  }
}
