// The test suite of a small operator. CONTROLLERS=true says that the API server comes with controllers and nodes.
package envtest

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/workqueue"
	"sigs.k8s.io/yaml"
)

type object = unstructured.Unstructured

var (
	ctx         = context.Background()
	ferries     = schema.GroupVersionResource{Group: "example.com", Version: "v1", Resource: "ferries"}
	deployments = schema.GroupVersionResource{Group: "apps", Version: "v1", Resource: "deployments"}
)

func core(resource string) schema.GroupVersionResource {
	return schema.GroupVersionResource{Version: "v1", Resource: resource}
}

func parse(format string, args ...any) *object {
	parsed := &object{}
	check(parsed.UnmarshalJSON(must(yaml.YAMLToJSON(fmt.Appendf(nil, format, args...)))))
	return parsed
}

func create(client dynamic.Interface, resource string, o *object) (*object, error) {
	gvr := o.GroupVersionKind().GroupVersion().WithResource(resource)
	return client.Resource(gvr).Namespace(o.GetNamespace()).Create(ctx, o, metav1.CreateOptions{})
}

func integer(o *object, path ...string) int64 {
	value, _, _ := unstructured.NestedInt64(o.Object, path...)
	return value
}

func ferry(name string, replicas int) *object {
	return parse(`{apiVersion: example.com/v1, kind: Ferry, metadata: {name: %s, namespace: harbor}, spec: {replicas: %d}}`, name, replicas)
}

func installCRD(t *testing.T, config *rest.Config) {
	must(create(dynamic.NewForConfigOrDie(config), "customresourcedefinitions", parse(`
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: ferries.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {kind: Ferry, plural: ferries}
  versions:
    - name: v1
      served: true
      storage: true
      subresources: {status: {}}
      schema:
        openAPIV3Schema:
          type: object
          properties:
            spec: {type: object, properties: {replicas: {type: integer}}}
            status: {type: object, properties: {available: {type: integer}}}`)))
	client := must(rest.HTTPClientFor(config))
	eventually(t, "the CRD is in discovery", func() error {
		response := must(client.Get(config.Host + "apis/example.com/v1"))
		defer response.Body.Close()
		var list metav1.APIResourceList
		json.NewDecoder(response.Body).Decode(&list)
		for _, each := range list.APIResources {
			if each.Name == "ferries" {
				return nil
			}
		}
		return fmt.Errorf("%s: %v", response.Status, list)
	})
}

// Like envtest's WebhookInstallOptions, this puts the serving certificate in caBundle, and two slashes in the URL.
func installWebhook(t *testing.T, client dynamic.Interface) {
	mux := http.NewServeMux()
	mux.HandleFunc("/validate", func(w http.ResponseWriter, r *http.Request) {
		var review struct {
			Request struct {
				UID    string
				Object object
			}
		}
		check(json.NewDecoder(r.Body).Decode(&review))
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview",
			"response": {"uid": %q, "allowed": %t, "status": {"message": "too many replicas"}}}`,
			review.Request.UID, integer(&review.Request.Object, "spec", "replicas") <= 5)
	})
	pair := newCA().issue(x509.ExtKeyUsageServerAuth, "localhost", "envtest")
	server := httptest.NewUnstartedServer(mux)
	server.TLS = &tls.Config{
		Certificates: []tls.Certificate{must(tls.X509KeyPair(pair.certPEM(), pair.keyPEM()))},
		NextProtos:   []string{"h2"},
	}
	server.EnableHTTP2 = true
	server.StartTLS()
	t.Cleanup(server.Close)
	must(create(client, "validatingwebhookconfigurations", parse(`
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: ferries}
webhooks:
  - name: ferries.example.com
    admissionReviewVersions: [v1]
    sideEffects: None
    timeoutSeconds: 30
    clientConfig: {url: "%s//validate", caBundle: %s}
    rules: [{apiGroups: [example.com], apiVersions: [v1], operations: [CREATE], resources: [ferries]}]`,
		server.URL, base64.StdEncoding.EncodeToString(pair.certPEM()))))
}

// startOperator gives each Ferry a Deployment, and copies its available replicas to the Ferry's status.
func startOperator(t *testing.T, client dynamic.Interface) {
	queue := workqueue.NewTypedRateLimitingQueue(workqueue.DefaultTypedControllerRateLimiter[string]())
	enqueue := func(o any) { queue.Add(must(cache.DeletionHandlingMetaNamespaceKeyFunc(o))) }
	inform := func(resource schema.GroupVersionResource) cache.Store {
		api := client.Resource(resource)
		store, informer := cache.NewInformerWithOptions(cache.InformerOptions{
			ListerWatcher: &cache.ListWatch{
				ListFunc:  func(o metav1.ListOptions) (runtime.Object, error) { return api.List(t.Context(), o) },
				WatchFunc: func(o metav1.ListOptions) (watch.Interface, error) { return api.Watch(t.Context(), o) },
			},
			ObjectType: &object{},
			Handler:    cache.ResourceEventHandlerFuncs{AddFunc: enqueue, UpdateFunc: func(_, o any) { enqueue(o) }},
		})
		go informer.Run(t.Context().Done())
		return store
	}
	ferryStore := inform(ferries)
	inform(deployments)
	reconcile := func(key string) error {
		cached, exists, _ := ferryStore.GetByKey(key)
		if !exists {
			return nil
		}
		owner := cached.(*object)
		name, namespace := owner.GetName(), owner.GetNamespace()
		wanted := parse(`
apiVersion: apps/v1
kind: Deployment
metadata: {name: %[1]s}
spec:
  replicas: %[2]d
  selector: {matchLabels: {ferry: %[1]s}}
  template:
    metadata: {labels: {ferry: %[1]s}}
    spec: {containers: [{name: ferry, image: ferry}]}`, name, integer(owner, "spec", "replicas"))
		wanted.SetOwnerReferences([]metav1.OwnerReference{*metav1.NewControllerRef(owner, owner.GroupVersionKind())})
		applied, err := client.Resource(deployments).Namespace(namespace).Apply(ctx, name, wanted, metav1.ApplyOptions{FieldManager: "operator"})
		if err != nil {
			return err
		}
		status := fmt.Appendf(nil, `{"status": {"available": %d}}`, integer(applied, "status", "availableReplicas"))
		_, err = client.Resource(ferries).Namespace(namespace).Patch(ctx, name, types.MergePatchType, status, metav1.PatchOptions{}, "status")
		return err
	}
	t.Cleanup(queue.ShutDown)
	go func() {
		for key, done := queue.Get(); !done; key, done = queue.Get() {
			if reconcile(key) != nil {
				queue.AddRateLimited(key)
			}
			queue.Done(key)
		}
	}()
}

func TestOperator(t *testing.T) {
	hasControllers := os.Getenv("CONTROLLERS") == "true"
	dir := t.TempDir()
	auditLog := filepath.Join(dir, "audit.log")
	policy := `{"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [{"level": "Metadata", "users": ["alice"]}]}`
	plane := startControlPlane(t,
		"--audit-policy-file="+writeFile(dir, "policy.yaml", []byte(policy)),
		"--audit-log-path="+auditLog,
		"--audit-log-format=json",
		"--enable-admission-plugins=ValidatingAdmissionWebhook",
		"--feature-gates=ContainerStopSignals=true",
		"--runtime-config=api/all=true",
	)
	config := plane.addUser("admin", "system:masters")
	admin := dynamic.NewForConfigOrDie(config)
	count := func(resource schema.GroupVersionResource, namespace string) int {
		return len(must(admin.Resource(resource).Namespace(namespace).List(ctx, metav1.ListOptions{})).Items)
	}
	awaitAvailable := func(t *testing.T, name string, replicas int64) {
		eventually(t, "the Ferry has a status", func() error {
			current := must(admin.Resource(ferries).Namespace("harbor").Get(ctx, name, metav1.GetOptions{}))
			if current.Object["status"] == nil || integer(current, "status", "available") != replicas {
				return fmt.Errorf("status %v", current.Object["status"])
			}
			return nil
		})
	}

	t.Run("nodes exist at once, and only with controllers", func(t *testing.T) {
		if nodes := count(core("nodes"), ""); (nodes > 0) != hasControllers {
			t.Errorf("%d nodes", nodes)
		}
	})

	installCRD(t, config)
	installWebhook(t, admin)
	startOperator(t, admin)
	must(create(admin, "namespaces", parse(`{apiVersion: v1, kind: Namespace, metadata: {name: harbor}}`)))

	t.Run("the webhook denies a Ferry", func(t *testing.T) {
		eventually(t, "the webhook is called", func() error {
			_, err := admin.Resource(ferries).Namespace("harbor").Create(ctx, ferry("big", 6), metav1.CreateOptions{DryRun: []string{"All"}})
			if err == nil || !strings.Contains(err.Error(), "denied the request: too many replicas") {
				return fmt.Errorf("error %v", err)
			}
			return nil
		})
	})

	t.Run("the operator creates a Deployment", func(t *testing.T) {
		must(create(admin, "ferries", ferry("one", 2)))
		if hasControllers {
			awaitAvailable(t, "one", 2)
		} else {
			awaitAvailable(t, "one", 0)
		}
		if pods := count(core("pods"), "harbor"); (pods > 0) != hasControllers {
			t.Errorf("%d pods", pods)
		}
	})

	t.Run("a user has the rights of its groups, also in kubectl, and is audited", func(t *testing.T) {
		alice := plane.addUser("alice", "crew", "pilots")
		list := func() error {
			_, err := dynamic.NewForConfigOrDie(alice).Resource(ferries).Namespace("harbor").List(ctx, metav1.ListOptions{})
			return err
		}
		if err := list(); !errors.IsForbidden(err) {
			t.Errorf("without a role: error %v", err)
		}
		kubectl(t, config, "create", "role", "reader", "--namespace=harbor", "--verb=list", "--resource=ferries")
		kubectl(t, config, "create", "rolebinding", "reader", "--namespace=harbor", "--role=reader", "--group=pilots")
		eventually(t, "the role applies", list)
		if names := kubectl(t, alice, "get", "ferries", "--namespace=harbor", "--output=name"); names != "ferry.example.com/one\n" {
			t.Errorf("kubectl printed %q", names)
		}
		eventually(t, "the audit log has the request", func() error {
			if log := string(must(os.ReadFile(auditLog))); !strings.Contains(log, `"username":"alice"`) {
				return fmt.Errorf("log %q", log)
			}
			return nil
		})
	})

	t.Run("a ServiceAccount's token authenticates", func(t *testing.T) {
		kubectl(t, config, "create", "serviceaccount", "robot", "--namespace=harbor")
		robot := rest.AnonymousClientConfig(config)
		robot.BearerToken = strings.TrimSpace(kubectl(t, config, "create", "token", "robot", "--namespace=harbor"))
		_, err := dynamic.NewForConfigOrDie(robot).Resource(ferries).List(ctx, metav1.ListOptions{})
		if !errors.IsForbidden(err) || !strings.Contains(err.Error(), "system:serviceaccount:harbor:robot") {
			t.Errorf("error %v", err)
		}
	})

	if !hasControllers {
		return
	}

	t.Run("deleting the Ferry deletes its Deployment and pods", func(t *testing.T) {
		check(admin.Resource(ferries).Namespace("harbor").Delete(ctx, "one", metav1.DeleteOptions{}))
		eventually(t, "the dependents are gone", func() error {
			if left := count(deployments, "harbor") + count(core("pods"), "harbor"); left > 0 {
				return fmt.Errorf("%d are left", left)
			}
			return nil
		})
	})

	t.Run("a namespace with contents is deleted", func(t *testing.T) {
		must(create(admin, "ferries", ferry("two", 1)))
		awaitAvailable(t, "two", 1)
		check(admin.Resource(core("namespaces")).Delete(ctx, "harbor", metav1.DeleteOptions{}))
		eventually(t, "the namespace is gone", func() error {
			if _, err := admin.Resource(core("namespaces")).Get(ctx, "harbor", metav1.GetOptions{}); !errors.IsNotFound(err) {
				return fmt.Errorf("error %v", err)
			}
			return nil
		})
	})
}
