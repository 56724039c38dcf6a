import java.lang.reflect.Proxy;
import java.nio.ByteBuffer;
import java.nio.file.*;
import java.util.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.message.OffsetFetchRequestData.OffsetFetchRequestGroup;
import org.apache.kafka.common.utils.*;
import org.apache.kafka.coordinator.common.runtime.*;
import org.apache.kafka.coordinator.group.*;
import org.apache.kafka.coordinator.group.metrics.GroupCoordinatorMetrics;
import org.apache.kafka.server.authorizer.AuthorizableRequestContext;
import org.apache.kafka.timeline.SnapshotRegistry;

/**
 * Gives logs to the group coordinator of Kafka 4. Each line of the file is a log: records as KEY:VALUE in hex, or KEY
 * for a tombstone. For each, a line says at which record the coordinator stops, or what it has of the group "g".
 */
public class Load {
    static final long LATEST = SnapshotRegistry.LATEST_EPOCH;
    static final GroupCoordinatorConfig CONFIG = GroupCoordinatorConfig.fromProps(Map.of());
    static final GroupCoordinatorMetrics METRICS = new GroupCoordinatorMetrics();
    static final AuthorizableRequestContext CONTEXT = idle(AuthorizableRequestContext.class);

    public static void main(String[] args) throws Exception {
        try (var logs = Files.lines(Path.of(args[0]))) {
            logs.forEach(log -> System.out.println("= " + load(log.split(" "))));
        }
        Runtime.getRuntime().halt(0);
    }

    @SuppressWarnings("unchecked")
    static String load(String[] records) {
        var context = new LogContext();
        var shard = new GroupCoordinatorShard.Builder(CONFIG, new GroupConfigManager(Map.of()))
            .withAuthorizerPlugin(Optional.empty()).withLogContext(context).withTime(Time.SYSTEM)
            .withTimer(idle(CoordinatorTimer.class)).withExecutor(idle(CoordinatorExecutor.class))
            .withCoordinatorMetrics(METRICS).withTopicPartition(new TopicPartition("__consumer_offsets", 0))
            .withSnapshotRegistry(new SnapshotRegistry(context)).build();
        var coordinator = (GroupCoordinatorShard) shard;
        var serde = new GroupCoordinatorRecordSerde();
        for (int i = 0; i < records.length; i++) {
            String[] parts = records[i].split(":");
            try {
                coordinator.replay(i, -1, (short) -1, serde.deserialize(bytes(parts[0]), parts.length > 1 ? bytes(parts[1]) : null));
            } catch (RuntimeException e) {
                return "refused " + i;
            }
        }
        coordinator.onLoaded(CoordinatorMetadataImage.EMPTY);
        var groups = coordinator.listGroups(List.of(), List.of(), LATEST);
        if (groups.isEmpty()) return "no group";
        String type = groups.get(0).groupType();
        int members = type.equals("classic") ? coordinator.describeGroups(CONTEXT, List.of("g"), LATEST).get(0).members().size()
            : coordinator.consumerGroupDescribe(List.of("g"), LATEST).get(0).members().size();
        var topics = coordinator.fetchAllOffsets(new OffsetFetchRequestGroup().setGroupId("g").setTopics(null), LATEST).topics();
        return type + ", " + members + " members, offset " + (topics.isEmpty() ? -1 : topics.get(0).partitions().get(0).committedOffset());
    }

    static ByteBuffer bytes(String hex) { return ByteBuffer.wrap(HexFormat.of().parseHex(hex)); }

    static <T> T idle(Class<T> type) {
        return type.cast(Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type}, (proxy, method, arguments) -> null));
    }
}
