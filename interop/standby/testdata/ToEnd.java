import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/** ToEnd SERVERS TOPIC: prints how many records Java's consumer reads until its position is the partition's end. */
public class ToEnd {
    public static void main(String[] args) {
        Map<String, Object> config = Map.of("bootstrap.servers", args[0], "auto.offset.reset", "earliest");
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            var first = new TopicPartition(args[1], 0);
            consumer.assign(List.of(first));
            long end = consumer.endOffsets(List.of(first)).get(first), count = 0;
            while (consumer.position(first) < end) count += consumer.poll(Duration.ofSeconds(1)).count();
            System.out.println(count);
        }
    }
}
