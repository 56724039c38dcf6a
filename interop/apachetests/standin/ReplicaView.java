package standin;

import static scala.jdk.javaapi.CollectionConverters.asScala;

import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.Properties;
import java.util.TreeMap;
import java.util.function.Supplier;
import kafka.log.UnifiedLog;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.message.DescribeProducersRequestData;
import org.apache.kafka.common.message.DescribeProducersResponseData;
import org.apache.kafka.common.message.FetchRequestData;
import org.apache.kafka.common.message.FetchResponseData;
import org.apache.kafka.common.message.MetadataResponseData.MetadataResponsePartition;
import org.apache.kafka.common.record.FileRecords;
import org.apache.kafka.common.requests.DescribeConfigsResponse.ConfigSource;
import org.apache.kafka.storage.internals.checkpoint.LeaderEpochCheckpointFile;
import org.apache.kafka.storage.internals.epoch.LeaderEpochFileCache;
import org.apache.kafka.storage.internals.log.EpochEntry;
import org.apache.kafka.storage.internals.log.FetchDataInfo;
import org.apache.kafka.storage.internals.log.LogConfig;
import org.apache.kafka.storage.internals.log.LogDirFailureChannel;
import org.apache.kafka.storage.internals.log.LogOffsetMetadata;
import org.apache.kafka.storage.internals.log.LogSegment;
import org.apache.kafka.storage.internals.log.ProducerStateEntry;
import org.apache.kafka.storage.internals.log.ProducerStateManager;
import scala.Option;

/**
 * The {@link View} of one replica's Partition, UnifiedLog and ProducerStateManager, from its files,
 * metrics and requests. The folder changes when the replica moves to another disk.
 */
record ReplicaView(Broker broker, TopicPartition topicPartition, Supplier<File> folder) {
  /** The view of a LogSegment. */
  record Segment(File file) {
    public int size() {
      return (int) file.length();
    }

    public long baseOffset() {
      return Long.parseLong(file.getName().replace(".log", ""));
    }

    public FileRecords log() throws IOException {
      return FileRecords.open(file, /* mutable= */ false);
    }

    public FetchDataInfo read(long offset) throws IOException {
      if (offset != 0) {
        throw Attempt.needs("LogSegment.read");
      }
      return new FetchDataInfo(new LogOffsetMetadata(0), log());
    }
  }

  private long metric(String name) throws IOException {
    return broker
        .probe()
        .metric(
            name,
            "topic=\"" + topicPartition.topic() + "\"",
            "partition=\"" + topicPartition.partition() + "\"");
  }

  private MetadataResponsePartition state() throws IOException {
    return broker.metadata.partition(topicPartition.topic(), topicPartition.partition()).get();
  }

  private Properties settings(ConfigSource source) throws IOException {
    return broker.probe().settings(ConfigResource.Type.TOPIC, topicPartition.topic(), source);
  }

  public UnifiedLog localLogOrException() {
    return View.of(UnifiedLog.class, this);
  }

  public Option<UnifiedLog> log() {
    return Option.when(dir().exists(), this::localLogOrException);
  }

  public Option<UnifiedLog> leaderLogIfLocal() throws IOException {
    return isLeader() ? log() : Option.empty();
  }

  public boolean isLeader() throws IOException {
    return broker.running() && metric("kafka_cluster_partition_replicascount") > 0;
  }

  public int getLeaderEpoch() throws IOException {
    return state().leaderEpoch();
  }

  public Option<Integer> leaderReplicaIdOpt() throws IOException {
    return Option.apply(state().leaderId());
  }

  public scala.collection.Set<Integer> inSyncReplicaIds() throws IOException {
    return asScala(state().isrNodes()).toSet();
  }

  public File dir() {
    return folder.get();
  }

  public String parentDir() {
    return dir().getParent();
  }

  public long size() throws IOException {
    return metric("kafka_log_log_size");
  }

  public long logEndOffset() throws IOException {
    return metric("kafka_log_log_logendoffset");
  }

  public long logStartOffset() throws IOException {
    return metric("kafka_log_log_logstartoffset");
  }

  public long localLogStartOffset() throws IOException {
    return Math.max(
        logStartOffset(), logSegments().stream().mapToLong(LogSegment::baseOffset).min().orElse(0));
  }

  public long highWatermark() throws IOException {
    var partition =
        new FetchRequestData.FetchPartition()
            .setPartition(topicPartition.partition())
            .setFetchOffset(logStartOffset());
    var topic =
        new FetchRequestData.FetchTopic()
            .setTopic(topicPartition.topic())
            .setPartitions(List.of(partition));
    FetchResponseData answer =
        broker.probe().ask(new FetchRequestData().setTopics(List.of(topic)), 12);
    return answer.responses().get(0).partitions().get(0).highWatermark();
  }

  /** Tests flush before they read the files, which have all records already. */
  public void flush() {}

  public List<LogSegment> logSegments() {
    return LogsView.files(dir(), ".*\\.log").stream()
        .map(file -> View.of(LogSegment.class, new Segment(file)))
        .toList();
  }

  public int numberOfSegments() {
    return logSegments().size();
  }

  public LogSegment activeSegment() {
    List<LogSegment> segments = logSegments();
    return segments.get(segments.size() - 1);
  }

  public LogConfig config() throws IOException {
    Properties all = settings(null);
    // Apache's broker passes this one as a list, which tests compare.
    all.computeIfPresent("cleanup.policy", (key, text) -> List.of(text.toString().split(",")));
    return new LogConfig(all, settings(ConfigSource.TOPIC_CONFIG).stringPropertyNames());
  }

  public boolean remoteLogEnabled() throws IOException {
    return "true".equals(settings(null).get("remote.storage.enable"));
  }

  public Option<Uuid> topicId() throws IOException {
    var file = dir().toPath().resolve("partition.metadata");
    var staged = dir().toPath().resolve("partition.metadata.tmp"); // until the first record
    String text = Files.readString(Files.exists(file) ? file : staged);
    return Option.apply(Uuid.fromString(text.split("topic_id: ")[1].trim()));
  }

  /** The file can lack the latest epochs. They are in the batches, where a recovery finds them. */
  public Option<LeaderEpochFileCache> leaderEpochCache() throws IOException {
    var entries = new TreeMap<Integer, EpochEntry>();
    epochFile(dir()).read().forEach(entry -> entries.put(entry.epoch, entry));
    for (File file : LogsView.files(dir(), "\\d+\\.log")) {
      FileRecords records = new Segment(file).log();
      for (var batch : records.batches()) {
        int epoch = batch.partitionLeaderEpoch();
        if (epoch >= 0 && entries.ceilingKey(epoch) == null) {
          entries.put(epoch, new EpochEntry(epoch, batch.baseOffset()));
        }
      }
      records.closeHandlers();
    }
    var whole = epochFile(Attempt.current.folder().toFile());
    whole.write(entries.values());
    return Option.apply(new LeaderEpochFileCache(topicPartition, whole, /* scheduler= */ null));
  }

  private static LeaderEpochCheckpointFile epochFile(File folder) throws IOException {
    return new LeaderEpochCheckpointFile(
        new File(folder, "leader-epoch-checkpoint"), new LogDirFailureChannel(1));
  }

  public ProducerStateManager producerStateManager() {
    return View.of(ProducerStateManager.class, this);
  }

  public Map<Long, ProducerStateEntry> activeProducers() throws IOException {
    var topic =
        new DescribeProducersRequestData.TopicRequest()
            .setName(topicPartition.topic())
            .setPartitionIndexes(List.of(topicPartition.partition()));
    DescribeProducersResponseData answer =
        broker.probe().ask(new DescribeProducersRequestData().setTopics(List.of(topic)), 0);
    Map<Long, ProducerStateEntry> producers = new HashMap<>();
    for (var producer : answer.topics().get(0).partitions().get(0).activeProducers()) {
      producers.put(
          producer.producerId(),
          new ProducerStateEntry(
              producer.producerId(),
              (short) producer.producerEpoch(),
              producer.coordinatorEpoch(),
              producer.lastTimestamp(),
              OptionalLong.empty(),
              Optional.empty()));
    }
    return producers;
  }
}
