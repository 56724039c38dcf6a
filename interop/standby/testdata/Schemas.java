import io.debezium.config.Configuration;
import io.debezium.relational.history.*;
import io.debezium.storage.kafka.history.KafkaSchemaHistory;
import java.util.*;

/** Schemas SERVERS TOPIC: prints how many changes Debezium recovers, and then records one more. */
public class Schemas extends KafkaSchemaHistory {
    public static void main(String[] args) throws Exception {
        var history = new Schemas();
        var settings = Map.of(BOOTSTRAP_SERVERS.name(), args[0], TOPIC.name(), args[1], NAME.name(), "test");
        history.configure(Configuration.from(settings), null, SchemaHistoryListener.NOOP, true);
        history.start();
        var changes = new ArrayList<HistoryRecord>();
        history.recoverRecords(changes::add);
        System.out.println(changes.size());
        history.record(Map.of("server", "test"), Map.of("change", changes.size()), "test", "DROP TABLE old");
        history.stop();
    }
}
