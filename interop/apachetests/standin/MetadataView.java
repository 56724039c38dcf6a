package standin;

import static scala.jdk.javaapi.CollectionConverters.asScala;
import static standin.View.seq;

import java.io.IOException;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import kafka.server.ZkCachedControllerId;
import org.apache.kafka.admin.BrokerMetadata;
import org.apache.kafka.common.Cluster;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.message.MetadataRequestData;
import org.apache.kafka.common.message.MetadataResponseData.MetadataResponsePartition;
import org.apache.kafka.common.message.MetadataResponseData.MetadataResponseTopic;
import org.apache.kafka.common.message.MetadataResponseData;
import org.apache.kafka.common.message.UpdateMetadataRequestData.UpdateMetadataPartitionState;
import org.apache.kafka.common.requests.MetadataResponse;
import scala.Option;
import scala.collection.immutable.Seq;

/** The {@link View} of a broker's MetadataCache, from its answers to Metadata. */
final class MetadataView {
  private static final short VERSION = 12;

  private final Broker broker;
  private volatile MetadataResponseData last = new MetadataResponseData();

  MetadataView(Broker broker) {
    this.broker = broker;
  }

  /** A stopped KafkaServer still answers from its memory, so this returns the last answer then. */
  MetadataResponseData read() throws IOException {
    if (broker.running()) {
      var all = new MetadataRequestData().setTopics(null).setAllowAutoTopicCreation(false);
      last = broker.probe().ask(all, VERSION);
    }
    return last;
  }

  private Option<MetadataResponseTopic> topic(String name) throws IOException {
    return Option.apply(read().topics().find(name));
  }

  Option<MetadataResponsePartition> partition(String name, int number) throws IOException {
    return topic(name)
        .flatMap(topic -> asScala(topic.partitions()).find(p -> p.partitionIndex() == number));
  }

  private Option<Node> node(int id) {
    return Option.apply(last.brokers().find(id))
        .map(b -> new Node(id, b.host(), b.port(), b.rack()));
  }

  public boolean contains(Object topicOrPartition) throws IOException {
    return topicOrPartition instanceof TopicPartition tp
        ? partition(tp.topic(), tp.partition()).isDefined()
        : topic((String) topicOrPartition).isDefined();
  }

  public Option<Integer> numPartitions(String name) throws IOException {
    return topic(name).map(topic -> topic.partitions().size());
  }

  public Uuid getTopicId(String name) throws IOException {
    return topic(name).fold(() -> Uuid.ZERO_UUID, MetadataResponseTopic::topicId);
  }

  public scala.collection.Set<TopicPartition> getTopicPartitions(String name) throws IOException {
    return seq(topic(name).get().partitions().stream()
            .map(p -> new TopicPartition(name, p.partitionIndex())))
        .toSet();
  }

  public Seq<MetadataResponseTopic> getTopicMetadata(scala.collection.Set<String> names)
      throws IOException {
    return seq(read().topics().stream().filter(topic -> names.contains(topic.name())));
  }

  public scala.collection.Set<String> getAllTopics() throws IOException {
    return seq(read().topics().stream().map(MetadataResponseTopic::name)).toSet();
  }

  public Option<ZkCachedControllerId> getControllerId() throws IOException {
    int id = read().controllerId();
    return Option.when(id >= 0, () -> new ZkCachedControllerId(id));
  }

  public boolean hasAliveBroker(int id) throws IOException {
    return getAliveBrokerNode(id).isDefined();
  }

  public Option<Node> getAliveBrokerNode(int id) throws IOException {
    read();
    return node(id);
  }

  public Seq<BrokerMetadata> getAliveBrokers() throws IOException {
    return seq(
        read().brokers().stream()
            .map(b -> new BrokerMetadata(b.nodeId(), Optional.ofNullable(b.rack()))));
  }

  public Option<Node> getPartitionLeaderEndpoint(String topic, int number) throws IOException {
    return partition(topic, number).map(p -> node(p.leaderId()).getOrElse(Node::noNode));
  }

  public scala.collection.Map<Integer, Node> getPartitionReplicaEndpoints(TopicPartition tp)
      throws IOException {
    Map<Integer, Node> nodes = new HashMap<>();
    for (int id : partition(tp.topic(), tp.partition()).get().replicaNodes()) {
      node(id).foreach(node -> nodes.put(id, node));
    }
    return scala.collection.immutable.Map.from(asScala(nodes));
  }

  public Cluster getClusterMetadata() throws IOException {
    return new MetadataResponse(read(), VERSION).buildCluster();
  }

  public Option<UpdateMetadataPartitionState> getPartitionInfo(String topic, int number)
      throws IOException {
    return partition(topic, number)
        .map(
            p ->
                new UpdateMetadataPartitionState()
                    .setTopicName(topic)
                    .setPartitionIndex(number)
                    .setLeader(p.leaderId())
                    .setLeaderEpoch(p.leaderEpoch())
                    .setIsr(p.isrNodes())
                    .setReplicas(p.replicaNodes())
                    .setOfflineReplicas(p.offlineReplicas()));
  }
}
