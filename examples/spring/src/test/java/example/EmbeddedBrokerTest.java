package example;

import static org.junit.jupiter.api.Assertions.assertEquals;

import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.EmbeddedKafkaKraftBroker;
import org.springframework.kafka.test.utils.KafkaTestUtils;
import org.springframework.test.annotation.DirtiesContext;
import org.springframework.test.context.DynamicPropertyRegistry;
import org.springframework.test.context.DynamicPropertySource;
import understudy.Understudy;

/** For tests that inject {@code EmbeddedKafkaBroker}, which a bean now provides. */
@SpringBootTest
@DirtiesContext // the application ends with this class, as its cluster does
class EmbeddedBrokerTest {
  // @EmbeddedKafka gives a topic two partitions, also one that is created automatically.
  @RegisterExtension
  static Understudy kafka = new Understudy().setting("num.partitions", 2).topic("orders");

  @DynamicPropertySource
  static void connect(DynamicPropertyRegistry properties) {
    properties.add("spring.kafka.bootstrap-servers", kafka::bootstrapServers);
    properties.add("spring.embedded.kafka.brokers", kafka::bootstrapServers);
  }

  @Configuration // next to an application of your own, write @TestConfiguration alone
  @EnableAutoConfiguration
  static class Broker {
    /** Spring's helpers know the topics of the constructor. Its addTopics does not work. */
    @Bean
    EmbeddedKafkaBroker embeddedKafka() {
      // Before spring-kafka 3.1, write: new EmbeddedKafkaBroker(1, true, 2, "orders")
      return new EmbeddedKafkaKraftBroker(1, 2, "orders") {
        @Override
        public void afterPropertiesSet() {} // it starts no broker of its own

        @Override
        public String getBrokersAsString() {
          return kafka.bootstrapServers();
        }
      };
    }
  }

  @Autowired EmbeddedKafkaBroker broker;
  @Autowired KafkaTemplate<String, String> template;

  @Test
  void helpersOfSpringFindTheCluster() {
    var settings = KafkaTestUtils.consumerProps("audit", "true", broker);
    try (var consumer = new KafkaConsumer<Integer, String>(settings)) {
      broker.consumeFromAnEmbeddedTopic(consumer, "orders");
      template.send("orders", "tea");
      assertEquals("tea", KafkaTestUtils.getSingleRecord(consumer, "orders").value());
    }
  }
}
