package standin;

import static scala.jdk.javaapi.CollectionConverters.asJava;
import static scala.jdk.javaapi.CollectionConverters.asScala;
import static standin.View.seq;

import java.io.IOException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import kafka.controller.AlterPartitionReceived;
import kafka.controller.ControllerContext;
import kafka.controller.ControllerEventManager;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.message.ControlledShutdownRequestData;
import org.apache.kafka.common.message.ControlledShutdownResponseData;
import org.apache.kafka.common.protocol.Errors;
import scala.Function1;
import scala.Option;
import scala.util.Failure;
import scala.util.Success;

/** The {@link View} of KafkaController, its context and its queue, from znodes and requests. */
record ControllerView(Broker broker) {
  public ControllerContext controllerContext() {
    return View.of(ControllerContext.class, this);
  }

  public ControllerEventManager eventManager() {
    return View.of(ControllerEventManager.class, this);
  }

  public KafkaConfig config() {
    return broker.config;
  }

  public boolean isActive() throws IOException {
    return broker.running() && broker.metadata.read().controllerId() == broker.brokerId();
  }

  public long brokerEpoch() throws IOException {
    return broker.epoch();
  }

  public int epoch() {
    return (int) broker.zkClient().getControllerEpoch().get()._1();
  }

  public int epochZkVersion() {
    return broker.zkClient().getControllerEpoch().get()._2().getVersion();
  }

  public scala.collection.Map<Integer, Object> liveBrokerIdAndEpochs() {
    Map<Integer, Object> epochs = new HashMap<>();
    asJava(broker.zkClient().getAllBrokerAndEpochsInCluster())
        .forEach((live, epoch) -> epochs.put(live.id(), epoch));
    return asScala(epochs);
  }

  public Option<?> partitionLeadershipInfo(TopicPartition partition) {
    return broker.zkClient().getTopicPartitionState(partition);
  }

  public scala.collection.Map<TopicPartition, ?> partitionsLeadershipInfo() {
    return broker.zkClient().getTopicPartitionStates(broker.zkClient().getAllPartitions().toSeq());
  }

  public scala.collection.Map<String, Uuid> topicIds() throws IOException {
    Map<String, Uuid> ids = new HashMap<>();
    broker.metadata.read().topics().forEach(topic -> ids.put(topic.name(), topic.topicId()));
    return asScala(ids);
  }

  public scala.collection.Map<Uuid, String> topicNames() throws IOException {
    Map<Uuid, String> names = new HashMap<>();
    asJava(topicIds()).forEach((name, id) -> names.put(id, name));
    return asScala(names);
  }

  public scala.collection.Set<String> allTopics() throws IOException {
    return asScala(asJava(topicIds()).keySet());
  }

  public void controlledShutdown(int id, long epoch, Function1<Object, ?> callback)
      throws IOException {
    var request = new ControlledShutdownRequestData().setBrokerId(id).setBrokerEpoch(epoch);
    ControlledShutdownResponseData answer = broker.probe().ask(request, 3);
    var remaining =
        answer.remainingPartitions().stream()
            .map(p -> new TopicPartition(p.topicName(), p.partitionIndex()));
    callback.apply(
        answer.errorCode() == 0
            ? new Success<>(seq(remaining).toSet())
            : new Failure<>(Errors.forCode(answer.errorCode()).exception()));
  }

  /** Turns an event for the controller's queue into the request that causes it. */
  public void put(Object event) throws IOException {
    if (!(event instanceof AlterPartitionReceived received)) {
      throw Attempt.needs("ControllerEventManager.put");
    }
    short version = received.alterPartitionRequestVersion();
    for (var topic : received.alterPartitionRequest().topics()) {
      for (var partition : topic.partitions()) {
        if (version < 3 && partition.newIsr().isEmpty()) { // these versions have no broker epochs
          partition.setNewIsr(
              partition.newIsrWithEpochs().stream().map(member -> member.brokerId()).toList());
          partition.setNewIsrWithEpochs(List.of());
        }
      }
    }
    received.callback().apply(broker.probe().ask(received.alterPartitionRequest(), version));
  }
}
