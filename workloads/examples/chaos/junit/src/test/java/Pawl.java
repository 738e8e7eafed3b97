import com.google.gson.Gson;
import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;

/** Gives each test a cluster of three nodes whose faults it orders. pawl must be on the PATH. */
final class Pawl implements BeforeEachCallback, AfterEachCallback {
  private record Ready(List<String> brokers, String registry, String proxy, String control, String token) {}

  private record Response(int id, int hits, String message) {}

  private static final Gson JSON = new Gson();
  private static final HttpClient HTTP = HttpClient.newHttpClient();

  private Process process;
  private Ready ready;

  @Override
  public void beforeEach(ExtensionContext context) throws IOException {
    // The pipe on standard input closes even if this process is killed, and that stops the cluster.
    process = new ProcessBuilder("pawl", "dev", "--control", "--json", "--watch-stdin")
        .redirectError(ProcessBuilder.Redirect.INHERIT)
        .start();
    ready = JSON.fromJson(process.inputReader().readLine(), Ready.class);
    if (ready == null) {
      throw new IOException("pawl dev has failed; see its standard error");
    }
  }

  @Override
  public void afterEach(ExtensionContext context) throws IOException, InterruptedException {
    if (process != null) {
      process.getOutputStream().close();
      process.waitFor();
    }
  }

  String brokers() {
    return String.join(",", ready.brokers());
  }

  String registry() {
    return ready.registry();
  }

  String proxy() {
    return ready.proxy();
  }

  void createTopic(String name, int partitions) throws ExecutionException, InterruptedException {
    try (var admin = Admin.create(Map.of("bootstrap.servers", brokers()))) {
      admin.createTopics(List.of(new NewTopic(name, Optional.of(partitions), Optional.empty()))).all().get();
    }
  }

  /** Returns the id of a fault once it is in force. */
  int fault(String name, Map<String, ?> fields) throws IOException, InterruptedException {
    var body = new HashMap<String, Object>(fields);
    body.put("fault", name);
    return call("POST", "/faults", JSON.toJson(body)).id();
  }

  int hits(int fault) throws IOException, InterruptedException {
    return call("GET", "/faults/" + fault, "").hits();
  }

  /** Ends all faults, and waits until the cluster is healthy. */
  void heal() throws IOException, InterruptedException {
    call("POST", "/heal", "");
  }

  private Response call(String method, String path, String body) throws IOException, InterruptedException {
    var request = HttpRequest.newBuilder(URI.create(ready.control() + path))
        .header("Authorization", "Bearer " + ready.token())
        .method(method, HttpRequest.BodyPublishers.ofString(body))
        .build();
    var response = HTTP.send(request, HttpResponse.BodyHandlers.ofString());
    var result = JSON.fromJson(response.body(), Response.class);
    if (response.statusCode() != 200) {
      throw new IOException(result.message());
    }
    return result;
  }
}
