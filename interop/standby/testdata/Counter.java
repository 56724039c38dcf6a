import java.util.Map;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.Stores;

/** The role streams. It is a class of its own, because the old clients run without Kafka Streams. */
class Counter {
    static void start(Clients client) {
        client.config.putAll(Map.of("application.id", client.name, "processing.guarantee", System.getProperty("guarantee"),
            "state.dir", System.getProperty("state"), "commit.interval.ms", "1000", "statestore.cache.max.bytes", "0", "replication.factor", System.getProperty("replicas"),
            "default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class));
        var builder = new StreamsBuilder();
        builder.<String, String>stream("plain").groupBy((key, value) -> key).count(Materialized.as(Stores.inMemoryKeyValueStore("counts")))
            .toStream().mapValues((key, count) -> key + "." + count).peek((key, count) -> client.say("counted", count)).to("counts");
        var streams = new KafkaStreams(builder.build(), client.config);
        streams.setStateListener((now, before) -> {
            if (now == KafkaStreams.State.ERROR) client.say("dead", now);
        });
        if (Boolean.getBoolean("failover")) streams.setUncaughtExceptionHandler((Throwable e) -> { // the restart that the manual asks for
            client.say("warned", e);
            return StreamThreadExceptionResponse.REPLACE_THREAD;
        });
        streams.start();
    }
}
