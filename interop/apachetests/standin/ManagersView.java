package standin;

import static scala.jdk.javaapi.CollectionConverters.asJava;

import java.io.IOException;
import java.util.List;
import java.util.Properties;
import kafka.server.ControllerMutationQuotaManager;
import org.apache.kafka.common.message.DescribeClientQuotasRequestData;
import org.apache.kafka.common.message.DescribeClientQuotasResponseData;
import org.apache.kafka.common.metrics.Quota;
import org.apache.kafka.server.log.remote.storage.LocalTieredStorage;

/** The {@link View} of those parts of a broker from which tests need one thing for their set-up. */
record ManagersView(Broker broker) {
  public LocalTieredStorage storageManager() {
    return Attempt.current.store.reader(broker.brokerId());
  }

  /** Tests create the topic of offsets themselves, with these settings. */
  public Properties groupMetadataTopicConfigs() {
    Properties settings = new Properties();
    settings.put("cleanup.policy", "compact");
    settings.put("compression.type", "producer");
    settings.put("segment.bytes", broker.config.getInt("offsets.topic.segment.bytes").toString());
    return settings;
  }

  /** Tests only count the tokens, to wait until the brokers know them. */
  public List<String> tokens() throws InterruptedException {
    Thread.sleep(Hooks.PROPAGATION_MS);
    return asJava(broker.zkClient().getChildren("/delegation_token/tokens"));
  }

  public ControllerMutationQuotaManager controllerMutation() {
    return View.of(ControllerMutationQuotaManager.class, this);
  }

  /** Returns a user's controller_mutation_rate. */
  public Quota quota(Object user) throws IOException, InterruptedException {
    Thread.sleep(Hooks.PROPAGATION_MS);
    DescribeClientQuotasResponseData all =
        broker.probe().ask(new DescribeClientQuotasRequestData(), 1);
    return Quota.upperBound(
        all.entries().stream()
            .filter(entry -> user.equals(entry.entity().get(0).entityName()))
            .flatMap(entry -> entry.values().stream())
            .filter(quota -> quota.key().equals("controller_mutation_rate"))
            .mapToDouble(quota -> quota.value())
            .findAny()
            .orElse(Long.MAX_VALUE));
  }
}
