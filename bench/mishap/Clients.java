import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.*;

/**
 * Java's clients. The arguments are a role, topics, the number of partitions, and settings.
 * Producers have the lines of librdkafka.py. A group prints "topic partition offset value".
 */
public class Clients {
    static final Properties settings = new Properties();
    static final BlockingQueue<String[]> lines = new LinkedBlockingQueue<>();
    static String topics;

    public static void main(String[] arguments) throws Exception {
        topics = arguments[1];
        for (String setting : List.of(arguments).subList(3, arguments.length)) {
            settings.put(setting.split("=", 2)[0], setting.split("=", 2)[1]);
        }
        switch (arguments[0]) {
            case "producer" -> start(Clients::produce);
            case "transactions" -> start(() -> transact(Integer.parseInt(arguments[2])));
            default -> {
                start(Clients::consume);
                start(Clients::consume);
            }
        }
        new BufferedReader(new InputStreamReader(System.in)).lines().forEach(line -> lines.add(line.split(" ")));
        System.exit(0);
    }

    static void start(Callable<Void> client) {
        new Thread(() -> {
            try {
                client.call();
            } catch (Exception e) {
                e.printStackTrace(); // the rig finds that this client is stuck
            }
        }).start();
    }

    static Producer<String, String> producer() {
        return new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    }

    static ProducerRecord<String, String> record(String[] line, String prefix) {
        var record = new ProducerRecord<>(topics, Integer.valueOf(line[0]), line[1], prefix + line[2]);
        byte[] padding = new byte[Integer.parseInt(line[3])];
        ThreadLocalRandom.current().nextBytes(padding);
        record.headers().add("padding", padding);
        return record;
    }

    static Void produce() throws InterruptedException {
        for (var producer = producer(); ; ) {
            String[] line = lines.take();
            producer.send(record(line, ""), (place, error) -> System.out.println(line[2] + " " + (error == null)));
        }
    }

    /** Does what transactions.go describes. */
    static Void transact(int partitions) throws InterruptedException {
        while (true) {
            var producer = producer();
            var batch = new ArrayList<String[]>();
            try {
                producer.initTransactions();
                for (int n = 1; ; n++) {
                    do {
                        batch.add(lines.take());
                    } while (batch.size() % partitions != 0 || !lines.isEmpty());
                    if (n % 4 == 0) {
                        write(producer, batch, "!");
                        producer.abortTransaction();
                    }
                    write(producer, batch, "");
                    producer.commitTransaction();
                    batch.forEach(line -> System.out.println(line[2] + " true"));
                    batch.clear();
                    Thread.sleep(50);
                }
            } catch (RuntimeException e) {
                e.printStackTrace();
                batch.forEach(line -> System.out.println(line[2] + " false"));
                producer.close(Duration.ZERO);
            }
        }
    }

    static void write(Producer<String, String> producer, List<String[]> batch, String prefix) throws InterruptedException {
        producer.beginTransaction();
        batch.forEach(line -> producer.send(record(line, prefix)));
        producer.flush();
        Thread.sleep(50);
    }

    static Void consume() {
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(topics.split(",")));
        while (true) {
            for (var record : consumer.poll(Duration.ofSeconds(1))) {
                System.out.println(record.topic() + " " + record.partition() + " " + record.offset() + " " + record.value());
            }
        }
    }
}
