import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Properties;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** Does the same as producer.py. */
public class LineProducer {
    public static void main(String[] arguments) {
        org.apache.log4j.Logger.getRootLogger().setLevel(org.apache.log4j.Level.ERROR); // each retry has a warning
        var settings = new Properties();
        for (String setting : arguments) {
            settings.put(setting.split("=")[0], setting.split("=")[1]);
        }
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        new BufferedReader(new InputStreamReader(System.in)).lines().map(line -> line.split(" ")).forEach(line ->
            producer.send(new ProducerRecord<>(line[0], line[1], line[1]),
                (place, error) -> System.out.println(line[1] + " " + (error == null ? "" : error))));
    }
}
