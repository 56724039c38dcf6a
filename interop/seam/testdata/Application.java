import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Writes the numbers from 0 on to the topic "in", and copies them exactly once to "out". It logs in with SCRAM. When
 * its standard input has a line, it copies the rest, and prints how many numbers it has written.
 */
public class Application {
    static final int PARTITIONS = 3;

    static Map<String, Object> settings(String servers, Map<String, Object> more) {
        var all = new HashMap<>(more);
        all.put("bootstrap.servers", servers);
        all.put("security.protocol", "SASL_PLAINTEXT");
        all.put("sasl.mechanism", "SCRAM-SHA-256");
        all.put("sasl.jaas.config",
            "org.apache.kafka.common.security.scram.ScramLoginModule required username=\"app\" password=\"secret\";");
        return all;
    }

    static KafkaProducer<String, String> producer(String servers, Map<String, Object> more) {
        return new KafkaProducer<>(settings(servers, more), new StringSerializer(), new StringSerializer());
    }

    static long write(String servers) {
        try (var producer = producer(servers, Map.of("enable.idempotence", true))) {
            int number = 0;
            for (; System.in.available() == 0; number++) {
                producer.send(new ProducerRecord<>("in", number % PARTITIONS, null, Integer.toString(number))).get();
                Thread.sleep(100);
            }
            return number;
        } catch (Exception e) {
            throw new IllegalStateException(e);
        }
    }

    static void copy(String servers, CompletableFuture<Long> written) {
        var reading = settings(servers, Map.of("group.id", "app", "enable.auto.commit", false,
            "auto.offset.reset", "earliest", "isolation.level", "read_committed"));
        try (var producer = producer(servers, Map.of("transactional.id", "app"));
             var consumer = new KafkaConsumer<>(reading, new StringDeserializer(), new StringDeserializer())) {
            producer.initTransactions();
            consumer.subscribe(List.of("in"));
            while (!written.isDone() || consumer.assignment().stream().mapToLong(consumer::position).sum() < written.join()) {
                var records = consumer.poll(Duration.ofMillis(200));
                if (records.isEmpty()) {
                    continue;
                }
                var offsets = new HashMap<TopicPartition, OffsetAndMetadata>();
                producer.beginTransaction();
                for (var record : records) {
                    producer.send(new ProducerRecord<>("out", record.partition(), null, record.value()));
                    offsets.put(new TopicPartition("in", record.partition()), new OffsetAndMetadata(record.offset() + 1));
                }
                producer.sendOffsetsToTransaction(offsets, consumer.groupMetadata());
                producer.commitTransaction();
            }
        }
    }

    public static void main(String[] args) {
        var written = CompletableFuture.supplyAsync(() -> write(args[0]));
        copy(args[0], written); // it survives no exception: a migration must not disturb an application
        System.out.println(written.join());
    }
}
