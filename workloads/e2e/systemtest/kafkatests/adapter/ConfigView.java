package adapter;

import java.util.List;
import kafka.server.BrokerServer;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.message.DescribeConfigsRequestData;
import org.apache.kafka.common.message.DescribeConfigsResponseData;
import org.apache.kafka.common.requests.DescribeConfigsRequest;
import org.apache.kafka.test.TestUtils;

/** Replaces the waits for a dynamic setting in a broker's KafkaConfig object, with DescribeConfigs requests. */
public final class ConfigView {
    private ConfigView() {}

    public static void await(Object broker, String key, String value) throws InterruptedException {
        Node node = Server.of((BrokerServer) broker).node();
        var resource = new DescribeConfigsRequestData.DescribeConfigsResource()
            .setResourceType(ConfigResource.Type.BROKER.id())
            .setResourceName(Integer.toString(node.id))
            .setConfigurationKeys(List.of(key));
        var request = new DescribeConfigsRequest.Builder(new DescribeConfigsRequestData().setResources(List.of(resource)));
        TestUtils.waitForCondition(() -> {
            var response = (DescribeConfigsResponseData) node.send(request);
            return response.results().get(0).configs().stream().anyMatch(entry -> value.equals(entry.value()));
        }, "broker " + node.id + " does not describe the new value of " + key);
    }
}
