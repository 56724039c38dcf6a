import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Drives all versions of Kafka's own client. */
public class KafkaDriver extends Driver {
    private final Map<String, KafkaProducer<String, String>> producers = new HashMap<>();
    private KafkaProducer<String, String> copier;
    private KafkaConsumer<String, String> consumer;
    private Administrator administrator;

    public static void main(String[] args) throws Exception {
        new KafkaDriver().serve(args);
    }

    @Override
    List<String> run(String command, List<String> words) throws Exception {
        List<String> results = new ArrayList<>();
        switch (command) {
            case "produce" -> send(producer("compression.type=" + words.get(0)), "input", words.subList(1, words.size()));
            case "join" -> join(words);
            case "poll" -> {
                var records = since("2.0") ? consumer.poll(Duration.ofMillis(200)) : consumer.poll(200);
                records.forEach(record -> results.add(record.value()));
            }
            case "commit" -> consumer.commitSync();
            case "leave" -> consumer.close();
            case "transact" -> transact(words.get(0), Long.parseLong(words.get(1)), words.subList(2, words.size()));
            case "create" -> administrator().create(words.get(0));
            case "describe" -> results.addAll(administrator().describe());
            case "administer" -> administrator().administer(words.get(0));
            default -> throw new IllegalArgumentException(command);
        }
        return results;
    }

    static Properties settings(List<String> lines) {
        var settings = new Properties();
        settings.put("bootstrap.servers", servers);
        lines.forEach(line -> settings.put(line.split("=")[0], line.split("=")[1]));
        return settings;
    }

    private Administrator administrator() {
        if (administrator == null) {
            administrator = new Administrator();
        }
        return administrator;
    }

    private KafkaProducer<String, String> producer(String setting) {
        var settings = settings(List.of(setting, "acks=all", "retries=" + Integer.MAX_VALUE)); // the defaults of 3.0
        return producers.computeIfAbsent(
            setting, key -> new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer()));
    }

    private void send(KafkaProducer<String, String> producer, String topic, List<String> values) throws Exception {
        List<Future<?>> answers = new ArrayList<>();
        for (String value : values) {
            answers.add(producer.send(new ProducerRecord<>(topic, answers.size() % 3, "key", value)));
        }
        for (Future<?> answer : answers) {
            answer.get();
        }
    }

    private void join(List<String> more) throws Exception {
        var settings = settings(more);
        settings.putAll(Map.of("group.id", "readers", "auto.offset.reset", "earliest", "enable.auto.commit", "false"));
        consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        if (since("0.10")) {
            consumer.subscribe(List.of("input"));
        } else {
            KafkaConsumer.class.getMethod("subscribe", List.class).invoke(consumer, List.of("input"));
        }
    }

    private void transact(String end, long offset, List<String> values) throws Exception {
        if (copier == null) {
            copier = producer("transactional.id=copier");
            copier.initTransactions();
        }
        copier.beginTransaction();
        send(copier, "output", values);
        var offsets = Map.of(new TopicPartition("input", 0), new OffsetAndMetadata(offset));
        if (since("2.5")) {
            copier.sendOffsetsToTransaction(offsets, consumer.groupMetadata());
        } else {
            copier.sendOffsetsToTransaction(offsets, "readers");
        }
        if (end.equals("commit")) {
            copier.commitTransaction();
        } else {
            copier.abortTransaction();
        }
    }
}
