import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.AdminClient;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.Config;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.DescribeFeaturesOptions;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.admin.RecordsToDelete;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.quota.ClientQuotaFilter;

/** The calls of the admin client, each from the version that has brought it. */
class Administrator {
    private static final TopicPartition FIRST = new TopicPartition("input", 0);
    private final AdminClient admin = AdminClient.create(KafkaDriver.settings(List.of()));

    void create(String topic) throws Exception {
        admin.createTopics(List.of(new NewTopic(topic, 2, (short) 3))).all().get();
    }

    List<String> describe() throws Exception {
        var group = admin.describeConsumerGroups(List.of("readers")).all().get().get("readers");
        Driver.expect(3, group.members().iterator().next().assignment().topicPartitions().size());
        return List.of(String.valueOf(admin.describeCluster().nodes().get().size()), group.state().toString());
    }

    void administer(String topic) throws Exception {
        configure();
        inspectPartitions();
        inspectCluster();
        if (Driver.since("1.0")) {
            admin.createPartitions(Map.of(topic, NewPartitions.increaseTo(3))).all().get();
        }
        admin.deleteTopics(List.of(topic)).all().get();
    }

    private void configure() throws Exception {
        var topic = new ConfigResource(ConfigResource.Type.TOPIC, "input");
        var entry = new ConfigEntry("retention.ms", "86400000");
        if (Driver.since("2.3")) {
            var change = new AlterConfigOp(entry, AlterConfigOp.OpType.SET);
            admin.incrementalAlterConfigs(Map.of(topic, List.of(change))).all().get();
        } else {
            admin.alterConfigs(Map.of(topic, new Config(List.of(entry)))).all().get();
        }
        var broker = new ConfigResource(ConfigResource.Type.BROKER, "1");
        var configs = admin.describeConfigs(List.of(topic, broker)).all().get();
        Driver.expect(entry.value(), configs.get(topic).get(entry.name()).value());
        Driver.expect(false, configs.get(topic).get(entry.name()).isDefault());
        Driver.expect("1", configs.get(broker).get("broker.id").value());
    }

    private void inspectPartitions() throws Exception {
        var described = admin.describeTopics(List.of("input"));
        var topics = Driver.since("3.1") ? described.allTopicNames() : described.all();
        Driver.expect(3, topics.get().get("input").partitions().size());
        if (Driver.since("1.1")) {
            var deleted = admin.deleteRecords(Map.of(FIRST, RecordsToDelete.beforeOffset(1)));
            Driver.expect(1L, deleted.lowWatermarks().get(FIRST).get().lowWatermark());
        }
        if (Driver.since("2.4")) {
            Driver.expect(Map.of(), admin.listPartitionReassignments().reassignments().get());
        }
        if (Driver.since("2.5")) {
            Driver.expect(1L, admin.listOffsets(Map.of(FIRST, OffsetSpec.earliest())).all().get().get(FIRST).offset());
        }
    }

    private void inspectCluster() throws Exception {
        if (Driver.since("1.0")) {
            var dirs = admin.describeLogDirs(List.of(1));
            Driver.expect(1, Driver.since("2.7") ? dirs.allDescriptions().get().get(1).size() : dirs.all().get().get(1).size());
        }
        if (Driver.since("2.0")) {
            Driver.expect("readers", admin.listConsumerGroups().all().get().iterator().next().groupId());
            Driver.expect(3, admin.listConsumerGroupOffsets("readers").partitionsToOffsetAndMetadata().get().size());
        }
        if (Driver.since("2.6")) {
            Driver.expect(Map.of(), admin.describeClientQuotas(ClientQuotaFilter.all()).entities().get());
        }
        if (Driver.since("2.7")) {
            var features = admin.describeFeatures(new DescribeFeaturesOptions()).featureMetadata().get();
            Driver.expect((short) 2, features.finalizedFeatures().get("transaction.version").maxVersionLevel());
        }
        if (Driver.since("3.0")) {
            Driver.expect("copier", admin.listTransactions().all().get().iterator().next().transactionalId());
        }
    }
}
