package standin;

import static scala.jdk.javaapi.CollectionConverters.asJava;
import static standin.View.seq;

import java.io.File;
import java.io.IOException;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.function.Supplier;
import kafka.cluster.Partition;
import kafka.log.LogManager;
import kafka.log.UnifiedLog;
import kafka.server.HostedPartition;
import kafka.server.metadata.ZkMetadataCache;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.storage.internals.log.LogConfig;
import org.apache.kafka.storage.internals.log.ProducerStateManagerConfig;
import scala.Option;
import scala.collection.immutable.Seq;

/** The {@link View} of a broker's LogManager and ReplicaManager, from its log directories. */
final class LogsView {
  private final Broker broker;
  private Map<TopicPartition, File> atShutdown = Map.of();

  LogsView(Broker broker) {
    this.broker = broker;
  }

  /** Returns the entries of a folder whose names match, in order; none if the folder is gone. */
  static List<File> files(File folder, String pattern) {
    File[] found = folder.listFiles((parent, name) -> name.matches(pattern));
    return found == null ? List.of() : Arrays.stream(found).sorted().toList();
  }

  /** Keeps the list of logs, because a stopped KafkaServer still answers from its memory. */
  void remember() {
    atShutdown = folders(false);
  }

  private Map<TopicPartition, File> folders(boolean future) {
    if (!broker.running()) {
      return future ? Map.of() : atShutdown;
    }
    Map<TopicPartition, File> found = new HashMap<>();
    for (File dir : asJava(liveLogDirs())) {
      for (File folder : files(dir, future ? ".*-future" : ".*-\\d+")) {
        if (folder.isDirectory()) {
          found.put(UnifiedLog.parseTopicPartitionName(folder), folder);
        }
      }
    }
    return found;
  }

  private <T> Option<T> replica(Class<T> type, TopicPartition tp, boolean future) {
    File first = folders(future).get(tp);
    // A listing can miss a folder that is being moved to another disk.
    Supplier<File> folder = () -> folders(future).getOrDefault(tp, first);
    return Option.when(first != null, () -> View.of(type, new ReplicaView(broker, tp, folder)));
  }

  public Seq<File> liveLogDirs() {
    return seq(
        asJava(broker.config.logDirs()).stream().map(dir -> new File(dir).getAbsoluteFile()));
  }

  public Option<UnifiedLog> getLog(TopicPartition tp, boolean future) {
    return replica(UnifiedLog.class, tp, future);
  }

  public Option<UnifiedLog> localLog(TopicPartition tp) {
    return getLog(tp, false);
  }

  public UnifiedLog localLogOrException(TopicPartition tp) {
    return localLog(tp).get();
  }

  public Seq<UnifiedLog> allLogs() {
    return seq(folders(false).keySet().stream().map(this::localLogOrException));
  }

  public Seq<UnifiedLog> logsByTopic(String topic) {
    return seq(
        folders(false).keySet().stream()
            .filter(tp -> tp.topic().equals(topic))
            .map(this::localLogOrException));
  }

  public Option<Partition> onlinePartition(TopicPartition tp) {
    return replica(Partition.class, tp, false);
  }

  public Partition getPartitionOrException(TopicPartition tp) {
    return onlinePartition(tp).get();
  }

  public HostedPartition getPartition(TopicPartition tp) {
    return onlinePartition(tp)
        .fold(() -> HostedPartition.None$.MODULE$, HostedPartition.Online::new);
  }

  public int underReplicatedPartitionCount() throws IOException {
    return (int) broker.probe().metric("kafka_server_replicamanager_underreplicatedpartitions");
  }

  public ProducerStateManagerConfig producerStateManagerConfig() throws IOException {
    Properties all = broker.probe().settings(ConfigResource.Type.BROKER, broker.brokerId(), null);
    return new ProducerStateManagerConfig(
        Integer.parseInt(all.getProperty("producer.id.expiration.ms")),
        Boolean.parseBoolean(all.getProperty("transaction.partition.verification.enable")));
  }

  public LogConfig currentDefaultConfig() throws IOException {
    return new LogConfig(broker.config().extractLogConfigMap());
  }

  public ZkMetadataCache metadataCache() {
    return broker.metadataCache();
  }

  public LogManager logManager() {
    return broker.logManager();
  }
}
