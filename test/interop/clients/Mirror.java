// An operator on fabric8. For each ConfigMap with the label `mirror`, it keeps a Secret of the same name.
// With --only-seen-deletions, it has a common bug: it ignores a deletion that its informer has noticed only by a relist.
import io.fabric8.kubernetes.api.model.*;
import io.fabric8.kubernetes.client.*;
import io.fabric8.kubernetes.client.informers.*;
import java.util.*;
import java.util.concurrent.*;

public class Mirror {
  static final long RETRY_MS = 200;

  public static void main(String[] args) throws Exception {
    boolean hasBug = List.of(args).contains("--only-seen-deletions");
    KubernetesClient client = new KubernetesClientBuilder().build();
    BlockingQueue<HasMetadata> queue = new LinkedBlockingQueue<>();
    ResourceEventHandler<HasMetadata> handler = new ResourceEventHandler<>() {
      public void onAdd(HasMetadata object) {
        queue.add(object);
      }

      public void onUpdate(HasMetadata before, HasMetadata object) {
        queue.add(object);
      }

      public void onDelete(HasMetadata object, boolean isStateUnknown) {
        if (!(hasBug && isStateUnknown)) queue.add(object);
      }
    };
    client.configMaps().inAnyNamespace().withLabel("mirror").inform(handler);
    client.secrets().inAnyNamespace().withLabel("mirror").inform(handler);
    while (true) {
      HasMetadata object = queue.take();
      try {
        reconcile(client, object.getMetadata().getNamespace(), object.getMetadata().getName());
      } catch (KubernetesClientException error) {
        System.err.println("reconciling failed: " + error.getMessage());
        Thread.sleep(RETRY_MS);
        queue.add(object);
      }
    }
  }

  static void reconcile(KubernetesClient client, String namespace, String name) {
    ConfigMap source = client.configMaps().inNamespace(namespace).withName(name).get();
    var secrets = client.secrets().inNamespace(namespace);
    if (source == null) {
      secrets.withName(name).delete();
      return;
    }
    Map<String, String> data = new TreeMap<>();
    source.getData().forEach((key, text) -> data.put(key, Base64.getEncoder().encodeToString(text.getBytes())));
    Secret mirror = new SecretBuilder().withNewMetadata().withName(name).addToLabels("mirror", "yes").endMetadata()
        .withData(data).build();
    secrets.resource(mirror).forceConflicts().serverSideApply();
  }
}
