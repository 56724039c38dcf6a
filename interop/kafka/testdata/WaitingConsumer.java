import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * Reads partition 0 of one topic after the other, with the topic's name as client id. It prints "waiting" when it has
 * read a record and sent a further fetch of its session. Then it prints each exception and the next record.
 */
public class WaitingConsumer {
    public static void main(String[] args) {
        for (String topic : List.of(args).subList(1, args.length)) {
            try (KafkaConsumer<String, String> consumer = new KafkaConsumer<>(Map.of(
                    "bootstrap.servers", args[0], "client.id", topic, "auto.offset.reset", "earliest"),
                    new StringDeserializer(), new StringDeserializer())) {
                consumer.assign(List.of(new TopicPartition(topic, 0)));
                // The first fetch begins the session, and the second has the new offset. The third names no topic.
                for (int read = 0; read == 0 || fetches(consumer) < 2; )
                    read += consumer.poll(Duration.ofMillis(10)).count();
                consumer.poll(Duration.ofMillis(10));
                System.out.println("waiting");
                while (!printNext(consumer)) { }
            }
        }
    }

    private static double fetches(KafkaConsumer<?, ?> consumer) {
        return consumer.metrics().values().stream().filter(metric -> metric.metricName().name().equals("fetch-total"))
            .mapToDouble(metric -> (double) metric.metricValue()).sum();
    }

    private static boolean printNext(KafkaConsumer<String, String> consumer) {
        try {
            for (ConsumerRecord<String, String> record : consumer.poll(Duration.ofSeconds(1))) {
                System.out.println(record.value());
                return true;
            }
        } catch (KafkaException e) {
            System.out.println(e.getClass().getSimpleName());
        }
        return false;
    }
}
