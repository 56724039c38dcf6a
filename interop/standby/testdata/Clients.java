import java.io.*;
import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.*;

/** Clients LIBRARY SERVERS ROLE…: see doc.go. */
public class Clients {
    static final int CUT = 1, MOVED = 2, ENDING = 3;
    static volatile int phase;

    final String name;
    final Properties config = new Properties();

    Clients(String name, String servers) {
        this.name = name;
        config.put("bootstrap.servers", servers);
    }

    public static void main(String[] args) throws IOException {
        for (String role : Arrays.copyOfRange(args, 2, args.length)) {
            new Thread(() -> new Clients(args[0] + "-" + role, args[1]).play(role)).start();
        }
        for (var lines = new BufferedReader(new InputStreamReader(System.in)); lines.readLine() != null; ) phase++;
        Runtime.getRuntime().halt(0);
    }

    void play(String role) {
        try {
            switch (role) {
                case "idempotent" -> idempotent();
                case "transactional" -> transactional();
                case "held" -> held();
                case "running" -> consume(false);
                case "restarted" -> restarted();
                default -> Counter.start(this);
            }
        } catch (Throwable e) {
            say("dead", e);
        }
    }

    void say(String event, Object detail) {
        if (detail instanceof Throwable e) e.printStackTrace();
        System.out.println(name + " " + event + " " + detail.toString().replace('\n', ' '));
    }

    static void await(int wanted) throws InterruptedException {
        while (phase < wanted) Thread.sleep(50);
    }

    String value(int number) {
        return name + "." + number + (phase == CUT ? ".cut" : "");
    }

    Producer<String, String> producer() {
        config.put("enable.idempotence", "true");
        return new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
    }

    Producer<String, String> transactionalProducer() {
        config.put("transactional.id", name);
        var producer = producer();
        producer.initTransactions();
        return producer;
    }

    void idempotent() throws InterruptedException {
        try (var producer = producer()) {
            for (int number = 0; phase < ENDING; number++) {
                String value = value(number);
                producer.send(new ProducerRecord<>("plain", number % 3, name, value), (where, e) -> say(e == null ? "acked" : "failed", e == null ? value : value + " " + e));
                Thread.sleep(200);
            }
        }
        say("done", "");
    }

    static void write(Producer<String, String> producer, String topic, String value, int... partitions) {
        for (int partition : partitions) producer.send(new ProducerRecord<>(topic, partition, null, value));
        producer.flush();
    }

    void transactional() throws InterruptedException {
        var producer = transactionalProducer();
        for (int number = 0; phase < ENDING; number++) {
            String value = value(number);
            try {
                producer.beginTransaction();
                write(producer, "atomic", value, 0, 1, 2);
                Thread.sleep(500);
                if (number % 4 == 3) producer.abortTransaction();
                else producer.commitTransaction();
                say(number % 4 == 3 ? "aborted" : "acked", value);
            } catch (KafkaException e) {
                say("failed", value + " " + e + " " + e.getCause());
                producer.close();
                producer = transactionalProducer();
            }
        }
        say("done", "");
    }

    void held() throws InterruptedException {
        config.put("transaction.timeout.ms", "900000");
        var producer = transactionalProducer();
        producer.beginTransaction();
        write(producer, "held", name, 0);
        say("begun", "");
        await(CUT);
        write(producer, "held", name, 1, 2);
        say("written", "");
        await(MOVED);
        try {
            producer.commitTransaction();
            say("acked", name);
        } catch (KafkaException e) {
            say("failed", name + " " + e);
        }
        say("done", "");
    }

    void restarted() throws InterruptedException {
        consume(true);
        say("left", "");
        await(MOVED);
        consume(false);
    }

    void consume(boolean leaves) throws InterruptedException {
        config.putAll(Map.of("group.id", name, "auto.offset.reset", "earliest", "isolation.level", "read_committed", "enable.auto.commit", "false",
            "session.timeout.ms", "45000")); // the default since 3.0
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("plain", "atomic"));
            for (Set<Integer> cut = new HashSet<>(); !leaves || cut.size() < 3; Thread.sleep(400)) {
                var records = consumer.poll(Duration.ofSeconds(1));
                for (var record : records) {
                    say("read", record.value() + "/" + record.partition());
                    if (record.value().endsWith(".cut")) cut.add(record.partition());
                }
                try {
                    if (!records.isEmpty()) consumer.commitSync();
                } catch (KafkaException e) {
                    say("warned", e);
                }
            }
        }
    }
}
