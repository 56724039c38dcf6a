package standin;

import java.io.Closeable;
import java.io.IOException;
import java.io.InputStream;
import java.net.URI;
import java.util.Arrays;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.message.DescribeConfigsRequestData.DescribeConfigsResource;
import org.apache.kafka.common.message.DescribeConfigsRequestData;
import org.apache.kafka.common.message.DescribeConfigsResponseData;
import org.apache.kafka.common.protocol.ApiMessage;
import org.apache.kafka.common.requests.DescribeConfigsResponse.ConfigSource;

/** Reads the state of a running broker from outside, by requests and metrics. */
final class Probe implements Closeable {
  final String httpAddress = "127.0.0.1:" + Server.freePort();
  private final Listeners listeners;
  private Wire wire;

  Probe(Listeners listeners) {
    this.listeners = listeners;
  }

  synchronized <T extends ApiMessage> T ask(ApiMessage request, int version) throws IOException {
    if (wire != null) {
      try {
        return wire.ask(request, version);
      } catch (IOException closedWhileIdle) {
        wire.close();
      }
    }
    wire = new Wire(listeners.probePort, listeners.probeUser);
    return wire.ask(request, version);
  }

  /** Returns the settings of a topic or broker that come from a source, or with null all. */
  Properties settings(ConfigResource.Type type, Object name, ConfigSource source)
      throws IOException {
    var resource =
        new DescribeConfigsResource()
            .setResourceType(type.id())
            .setResourceName(name.toString())
            .setConfigurationKeys(null);
    DescribeConfigsResponseData answer =
        ask(new DescribeConfigsRequestData().setResources(List.of(resource)), 4);
    Properties settings = new Properties();
    for (var entry : answer.results().get(0).configs()) {
      if (entry.value() != null && (source == null || entry.configSource() == source.id())) {
        settings.put(entry.name(), entry.value());
      }
    }
    return settings;
  }

  /** Returns the value of the metric that has all of the labels, or -1 if there is none. */
  long metric(String name, String... labels) throws IOException {
    try (InputStream in = URI.create("http://" + httpAddress + "/metrics").toURL().openStream()) {
      return new String(in.readAllBytes())
          .lines()
          .filter(line -> line.startsWith(name) && Arrays.stream(labels).allMatch(line::contains))
          .mapToLong(line -> (long) Double.parseDouble(line.substring(line.lastIndexOf(' '))))
          .findAny()
          .orElse(-1);
    }
  }

  @Override
  public void close() throws IOException {
    if (wire != null) {
      wire.close();
    }
  }
}
