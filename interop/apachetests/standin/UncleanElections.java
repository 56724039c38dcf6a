package standin;

import com.yammer.metrics.core.Meter;
import com.yammer.metrics.core.Metric;
import com.yammer.metrics.core.MetricName;
import com.yammer.metrics.core.MetricsRegistry;
import java.io.IOException;
import java.lang.reflect.Method;
import org.apache.kafka.server.metrics.KafkaYammerMetrics;

/** The {@link View} of the one JMX metric without which a whole class of tests would end early. */
final class UncleanElections {
  static void register() throws ReflectiveOperationException {
    Method add =
        MetricsRegistry.class.getDeclaredMethod("getOrAdd", MetricName.class, Metric.class);
    add.setAccessible(true);
    add.invoke(
        KafkaYammerMetrics.defaultRegistry(),
        new MetricName("kafka.controller", "ControllerStats", "UncleanLeaderElectionsPerSec"),
        View.of(Meter.class, new UncleanElections()));
  }

  /** Apache's brokers share the metric, because they share a JVM. */
  public long count() throws IOException {
    String name = "kafka_controller_controllerstats_uncleanleaderelections_total";
    long sum = 0;
    for (Broker broker : Attempt.current.brokers.values()) {
      if (broker.running()) {
        sum += Math.max(0, broker.probe().metric(name));
      }
    }
    return sum;
  }

  /** The registry calls this to publish the metric, which no test needs. */
  public void processWith() {}

  /** The registry calls this when a test removes all metrics. */
  public void stop() {}
}
