// The tour through fabric8. It reads KUBECONFIG, and prints what it observes.
import io.fabric8.kubernetes.api.model.*;
import io.fabric8.kubernetes.client.*;
import io.fabric8.kubernetes.client.dsl.*;
import io.fabric8.kubernetes.client.dsl.base.*;
import io.fabric8.kubernetes.client.informers.*;
import java.io.*;
import java.net.*;
import java.nio.file.*;
import java.util.*;
import java.util.concurrent.*;

public class Tour {
  static final String NAMESPACE = "java";
  static final long WAIT_SECONDS = 120;
  static final BlockingQueue<String> events = new LinkedBlockingQueue<>();

  public static void main(String[] args) throws Exception {
    try (KubernetesClient client = new KubernetesClientBuilder().build()) {
      say("major version", client.getKubernetesVersion().getMajor());
      objects(client);
      customResources(client);
      streams(client, Integer.parseInt(args[0]));
    }
  }

  static void say(String what, Object value) {
    System.out.println(what + ": " + String.valueOf(value).replace("\n", "\\n"));
  }

  static String nextEvent() throws InterruptedException {
    return events.poll(WAIT_SECONDS, TimeUnit.SECONDS);
  }

  static String failureOf(Runnable request) {
    try {
      request.run();
      return "none";
    } catch (KubernetesClientException error) {
      return error.getCode() + " " + error.getStatus().getReason();
    }
  }

  static <T extends HasMetadata> Watcher<T> recorder() {
    return new Watcher<>() {
      public void eventReceived(Action action, T object) {
        events.add(action + " " + object.getMetadata().getName());
      }

      public void onClose(WatcherException cause) {
        events.add("closed: " + cause);
      }
    };
  }

  static void objects(KubernetesClient client) throws Exception {
    var maps = client.configMaps().inNamespace(NAMESPACE);
    ConfigMap first = new ConfigMapBuilder().withNewMetadata().withName("a").addToLabels("tour", NAMESPACE).endMetadata()
        .addToData("text", "one").build();
    ResourceEventHandler<ConfigMap> handler = new ResourceEventHandler<>() {
      public void onAdd(ConfigMap map) {
        events.add("added " + map.getData());
      }

      public void onUpdate(ConfigMap before, ConfigMap map) {
        events.add("updated to " + map.getData());
      }

      public void onDelete(ConfigMap map, boolean isStateUnknown) {
        events.add("deleted " + map.getData() + (isStateUnknown ? ", noticed by a relist" : ""));
      }
    };
    try (var informer = client.configMaps().inAnyNamespace().withLabel("tour", NAMESPACE).inform(handler)) {
      ConfigMap created = maps.resource(first).create();
      say("informer", nextEvent());
      say("second create", failureOf(() -> maps.resource(first).create()));
      maps.withName("a").edit(map -> new ConfigMapBuilder(map).addToData("text", "two\nlines").build());
      say("informer", nextEvent());
      say("stale update", failureOf(() -> maps.resource(created).update()));
      say("conflicting apply", failureOf(() -> maps.resource(first).fieldManager("other").serverSideApply()));
      maps.resource(first).fieldManager("other").forceConflicts().serverSideApply();
      say("informer", nextEvent());
      say("deleted", maps.withName("a").withTimeout(WAIT_SECONDS, TimeUnit.SECONDS).delete().size());
      say("informer", nextEvent());
      say("missing object", maps.withName("a").get());
      try (Watch watch = maps.withName("a").withResourceVersion(created.getMetadata().getResourceVersion()).watch(recorder())) {
        say("resumed watch", List.of(nextEvent(), nextEvent(), nextEvent()));
      }
    }
  }

  static void customResources(KubernetesClient client) throws Exception {
    var context = new ResourceDefinitionContext.Builder().withGroup("example.com").withVersion("v1").withKind("Pier")
        .withPlural("piers").withNamespaced(false).build();
    var piers = client.genericKubernetesResources(context);
    var onlyOwn = piers.withField("metadata.name", NAMESPACE);
    try (Watch watch = onlyOwn.withResourceVersion(piers.list().getMetadata().getResourceVersion()).watch(recorder())) {
      String manifest = "{ apiVersion: example.com/v1, kind: Pier, metadata: { name: java }, spec: { berths: 2 } }";
      var pier = client.resource("---\n" + manifest).create();
      var status = PatchContext.of(PatchType.JSON_MERGE);
      say("status", piers.withName(NAMESPACE).subresource("status").patch(status, "{\"status\":{\"free\":1}}").get("status").toString());
      client.resource(pier).delete();
      say("custom resource watch", List.of(nextEvent(), nextEvent(), nextEvent()));
    }
  }

  static void streams(KubernetesClient client, int port) throws Exception {
    PodResource pod = client.pods().inNamespace("default").withName("tour");
    pod.waitUntilReady(WAIT_SECONDS, TimeUnit.SECONDS);
    say("log", pod.tailingLines(1).getLog());
    try (LogWatch log = pod.watchLog()) {
      say("followed log", new BufferedReader(new InputStreamReader(log.getOutput())).readLine());
    }
    var output = new ByteArrayOutputStream();
    var status = new ByteArrayOutputStream();
    try (ExecWatch exec = pod.redirectingInput().writingOutput(output).writingErrorChannel(status)
        .exec("sh", "-c", "read word; echo got $word; echo hidden >&2; exit 3")) {
      exec.getInput().write("word\n".getBytes());
      exec.getInput().flush();
      say("exit code", exec.exitCode().get(WAIT_SECONDS, TimeUnit.SECONDS));
      say("exec", output);
    }
    Path file = Files.writeString(Path.of("sent"), "a file".repeat(100_000));
    String remote = file.resolveSibling("received").toAbsolutePath().toString();
    say("uploaded", pod.file(remote).upload(file));
    try (InputStream copy = pod.file(remote).read()) {
      say("downloaded the same", Arrays.equals(copy.readAllBytes(), Files.readAllBytes(file)));
    }
    try (LocalPortForward forward = pod.portForward(port, InetAddress.getLoopbackAddress(), 0);
        Socket socket = new Socket(forward.getLocalAddress(), forward.getLocalPort())) {
      socket.getOutputStream().write("ping\n".getBytes());
      say("port-forward", new BufferedReader(new InputStreamReader(socket.getInputStream())).readLine());
    }
  }
}
