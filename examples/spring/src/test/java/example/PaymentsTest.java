package example;

import static java.util.concurrent.TimeUnit.SECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.test.annotation.DirtiesContext;
import org.springframework.test.context.DynamicPropertyRegistry;
import org.springframework.test.context.DynamicPropertySource;
import understudy.Fault;
import understudy.Understudy;

/** The first two members take the place of {@code @EmbeddedKafka}. */
@SpringBootTest({
  "spring.kafka.producer.transaction-id-prefix=transfer-",
  "spring.kafka.consumer.auto-offset-reset=earliest",
  "spring.kafka.consumer.isolation-level=read-committed"
})
@DirtiesContext // the application ends with this class, as its cluster does
class PaymentsTest {
  @RegisterExtension static Understudy kafka = new Understudy().brokers(3).topic("payments");

  @DynamicPropertySource
  static void connect(DynamicPropertyRegistry properties) {
    properties.add("spring.kafka.bootstrap-servers", kafka::bootstrapServers);
  }

  @Autowired KafkaTemplate<String, String> template;
  @Autowired Audit audit;

  @Test
  void transactionSurvivesItsLeader() throws InterruptedException {
    template.executeInTransaction(
        transaction -> {
          transaction.send("payments", "debit").join();
          kafka.provoke(Fault.of("kill").topic("payments"));
          return transaction.send("payments", "credit");
        });
    assertEquals("debit", audit.payments.poll(60, SECONDS));
    assertEquals("credit", audit.payments.poll(60, SECONDS));
  }

  @SpringBootApplication
  static class Audit {
    final BlockingQueue<String> payments = new LinkedBlockingQueue<>();

    @KafkaListener(topics = "payments", groupId = "audit")
    void receive(String payment) {
      payments.add(payment);
    }
  }
}
