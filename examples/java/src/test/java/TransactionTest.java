import static org.junit.jupiter.api.Assertions.assertEquals;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.RegisterExtension;
import understudy.Fault;
import understudy.Understudy;

/** Kills a leader in the middle of a transaction. docs/testing.md says how to install the jars. */
class TransactionTest {
  @RegisterExtension Understudy kafka = new Understudy().brokers(3).topic("payments");

  @Test
  @Timeout(120)
  void transactionSurvivesItsLeader() throws Exception {
    Map<String, Object> settings =
        Map.of("bootstrap.servers", kafka.bootstrapServers(), "transactional.id", "transfer");
    var text = new StringSerializer();
    try (var producer = new KafkaProducer<>(settings, text, text)) {
      producer.initTransactions();
      producer.beginTransaction();
      producer.send(new ProducerRecord<>("payments", "debit")).get();
      kafka.provoke(Fault.of("kill").topic("payments"));
      producer.send(new ProducerRecord<>("payments", "credit"));
      producer.commitTransaction();
    }
    assertEquals(List.of("debit", "credit"), readCommitted("payments", 2));
  }

  private List<String> readCommitted(String topic, int count) {
    Map<String, Object> settings =
        Map.of("bootstrap.servers", kafka.bootstrapServers(), "isolation.level", "read_committed");
    var text = new StringDeserializer();
    var read = new ArrayList<String>();
    try (var consumer = new KafkaConsumer<>(settings, text, text)) {
      consumer.assign(List.of(new TopicPartition(topic, 0)));
      consumer.seekToBeginning(consumer.assignment());
      while (read.size() < count) {
        consumer.poll(Duration.ofSeconds(1)).forEach(record -> read.add(record.value()));
      }
    }
    return read;
  }
}
