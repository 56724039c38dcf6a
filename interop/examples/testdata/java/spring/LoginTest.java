package example;

import static org.junit.jupiter.api.Assertions.assertEquals;

import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.kafka.KafkaAutoConfiguration;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.test.annotation.DirtiesContext;
import org.springframework.test.context.DynamicPropertyRegistry;
import org.springframework.test.context.DynamicPropertySource;
import understudy.Understudy;

/** Spring Boot takes the settings for SASL and TLS as the manual says. */
@SpringBootTest(classes = KafkaAutoConfiguration.class)
@DirtiesContext
class LoginTest {
  @RegisterExtension static Understudy kafka = new Understudy().listener("SASL_SSL");

  @DynamicPropertySource
  static void connect(DynamicPropertyRegistry properties) {
    properties.add("spring.kafka.bootstrap-servers", kafka::bootstrapServers);
    var settings = kafka.endpoint().properties();
    settings.forEach((key, value) -> properties.add("spring.kafka.properties." + key, () -> value));
  }

  @Autowired KafkaTemplate<String, String> template;

  @Test
  void logsIn() {
    assertEquals(0, template.send("orders", "tea").join().getRecordMetadata().offset());
  }
}
