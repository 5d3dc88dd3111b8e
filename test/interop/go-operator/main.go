// An operator for the Ferry of examples/operator. Each Ferry gets a Deployment, which it owns, and a Secret with a random key. The
// Secret is in the operator's namespace, where an owner reference cannot reach, so a finalizer deletes it.
//
// Built-in kinds use protobuf, and Ferries JSON. With -v=4 it logs each response. The flags in install.yaml turn on manager.go.
package main

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"log"
	"net/http"
	"slices"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/dynamic/dynamiclister"
	appslisters "k8s.io/client-go/listers/apps/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/klog" // Without modules, this is the path of klog/v2.
	"k8s.io/utils/ptr"
)

const (
	ownNamespace = "ferry-system"
	finalizer    = "example.com/key"
	// The annotation that holds the NAMESPACE/NAME of an object's Ferry.
	ferryAnnotation = "example.com/ferry"
)

var (
	ctx           = context.Background()
	ferryResource = schema.GroupVersionResource{Group: "example.com", Version: "v1", Resource: "ferries"}
	trustCache    = flag.Bool("trust-cache", false, "plant a bug: delete a Secret because the cached Ferry is terminating")
)

type object = unstructured.Unstructured

type operator struct {
	ferries          dynamic.NamespaceableResourceInterface
	apps, core       rest.Interface
	ferryLister      dynamiclister.Lister
	deploymentLister appslisters.DeploymentLister
	secretLister     corelisters.SecretNamespaceLister
}

func main() {
	klog.InitFlags(nil)
	flag.Parse()
	config := loadConfig()
	config.Wrap(func(next http.RoundTripper) http.RoundTripper { return responseLogger{next} })
	// The defaults of kube-controller-manager.
	config.QPS, config.Burst = 20, 30
	manage(config, func() { control(config) })
}

func control(config *rest.Config) {
	o := operator{
		ferries: dynamic.NewForConfigOrDie(config).Resource(ferryResource),
		apps:    protobufClient(*config, "/apis", apps.SchemeGroupVersion, apps.AddToScheme),
		core:    protobufClient(*config, "/api", core.SchemeGroupVersion, core.AddToScheme),
	}

	queue := workqueue.NewTypedRateLimitingQueue(workqueue.DefaultTypedControllerRateLimiter[string]())
	enqueue := func(changed any) {
		if tombstone, ok := changed.(cache.DeletedFinalStateUnknown); ok {
			changed = tombstone.Obj
		}
		if ferry, ok := changed.(*object); ok {
			queue.Add(cache.MetaObjectToName(ferry).String())
		} else if key, ok := changed.(metav1.Object).GetAnnotations()[ferryAnnotation]; ok {
			queue.Add(key)
		}
	}
	var synced []cache.InformerSynced
	inform := func(source cache.ListerWatcher, example runtime.Object) cache.Indexer {
		informer := cache.NewSharedIndexInformer(source, example, 0, cache.Indexers{})
		must(informer.AddEventHandler(cache.ResourceEventHandlerFuncs{
			AddFunc: enqueue, UpdateFunc: func(_, changed any) { enqueue(changed) }, DeleteFunc: enqueue,
		}))
		synced = append(synced, informer.HasSynced)
		go informer.Run(ctx.Done())
		return informer.GetIndexer()
	}
	o.ferryLister = dynamiclister.New(inform(&cache.ListWatch{
		ListFunc:  func(options metav1.ListOptions) (runtime.Object, error) { return o.ferries.List(ctx, options) },
		WatchFunc: func(options metav1.ListOptions) (watch.Interface, error) { return o.ferries.Watch(ctx, options) },
	}, &object{}), ferryResource)
	deployments := cache.NewListWatchFromClient(o.apps, "deployments", metav1.NamespaceAll, fields.Everything())
	o.deploymentLister = appslisters.NewDeploymentLister(inform(deployments, &apps.Deployment{}))
	secrets := cache.NewListWatchFromClient(o.core, "secrets", ownNamespace, fields.Everything())
	o.secretLister = corelisters.NewSecretLister(inform(secrets, &core.Secret{})).Secrets(ownNamespace)
	cache.WaitForCacheSync(ctx.Done(), synced...)

	for key, done := queue.Get(); !done; key, done = queue.Get() {
		if err := o.reconcile(must(cache.ParseObjectName(key))); err != nil {
			klog.Errorf("reconciling %s failed: %v", key, err)
			queue.AddRateLimited(key)
		} else {
			queue.Forget(key)
		}
		queue.Done(key)
	}
}

func (o operator) reconcile(name cache.ObjectName) error {
	cached, err := o.ferryLister.Namespace(name.Namespace).Get(name.Name)
	if err != nil {
		return ignoreNotFound(err)
	}
	ferry := cached.DeepCopy()
	hasFinalizer := slices.Contains(ferry.GetFinalizers(), finalizer)
	if ferry.GetDeletionTimestamp() != nil {
		if !hasFinalizer {
			return nil
		}
		return o.finalize(ferry)
	}
	if !hasFinalizer {
		// The event of this update brings the Ferry back.
		ferry.SetFinalizers(append(ferry.GetFinalizers(), finalizer))
		_, err := o.ferries.Namespace(name.Namespace).Update(ctx, ferry, metav1.UpdateOptions{})
		return err
	}
	if err := o.ensureSecret(ferry); err != nil {
		return err
	}
	ready, err := o.ensureDeployment(ferry)
	if err != nil {
		return err
	}
	if current, found, _ := unstructured.NestedInt64(ferry.Object, "status", "readyReplicas"); found && current == ready {
		return nil
	}
	ferry.Object["status"] = map[string]any{"readyReplicas": ready}
	_, err = o.ferries.Namespace(name.Namespace).UpdateStatus(ctx, ferry, metav1.UpdateOptions{})
	return err
}

// confirm fails if the cached Ferry is out of date. Nothing else would undo a wrong write to its Secret.
func (o operator) confirm(ferry *object) error {
	live, err := o.ferries.Namespace(ferry.GetNamespace()).Get(ctx, ferry.GetName(), metav1.GetOptions{})
	if err == nil && live.GetResourceVersion() != ferry.GetResourceVersion() {
		return fmt.Errorf("the cached Ferry is stale")
	}
	return err
}

func (o operator) finalize(ferry *object) error {
	if !*trustCache {
		if err := o.confirm(ferry); err != nil {
			return err
		}
	}
	err := o.core.Delete().Namespace(ownNamespace).Resource("secrets").Name(secretName(ferry)).Do(ctx).Error()
	if ignoreNotFound(err) != nil {
		return err
	}
	ferry.SetFinalizers(slices.DeleteFunc(ferry.GetFinalizers(), func(each string) bool { return each == finalizer }))
	_, err = o.ferries.Namespace(ferry.GetNamespace()).Update(ctx, ferry, metav1.UpdateOptions{})
	return ignoreNotFound(err)
}

func (o operator) ensureSecret(ferry *object) error {
	if _, err := o.secretLister.Get(secretName(ferry)); !errors.IsNotFound(err) {
		return err
	}
	if err := o.confirm(ferry); err != nil {
		return err
	}
	secret := &core.Secret{ObjectMeta: metaFor(ferry, secretName(ferry)), StringData: map[string]string{"key": rand.Text()}}
	return o.core.Post().Namespace(ownNamespace).Resource("secrets").Body(secret).Do(ctx).Error()
}

// ensureDeployment returns the number of ready replicas.
func (o operator) ensureDeployment(ferry *object) (int64, error) {
	name, namespace := ferry.GetName(), ferry.GetNamespace()
	replicas, _, _ := unstructured.NestedInt64(ferry.Object, "spec", "replicas")
	cached, err := o.deploymentLister.Deployments(namespace).Get(name)
	switch {
	case errors.IsNotFound(err):
		return 0, o.apps.Post().Namespace(namespace).Resource("deployments").Body(newDeployment(ferry, replicas)).Do(ctx).Error()
	case err != nil:
		return 0, err
	case !metav1.IsControlledBy(cached, ferry):
		return 0, fmt.Errorf("the Deployment has another owner")
	case int64(*cached.Spec.Replicas) != replicas:
		scaled := cached.DeepCopy()
		scaled.Spec.Replicas = ptr.To(int32(replicas))
		err = o.apps.Put().Namespace(namespace).Resource("deployments").Name(name).Body(scaled).Do(ctx).Error()
	}
	return int64(cached.Status.ReadyReplicas), err
}

func newDeployment(ferry *object, replicas int64) *apps.Deployment {
	image, _, _ := unstructured.NestedString(ferry.Object, "spec", "image")
	labels := map[string]string{"ferry": ferry.GetName()}
	meta := metaFor(ferry, ferry.GetName())
	meta.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(ferry, ferry.GroupVersionKind())}
	return &apps.Deployment{ObjectMeta: meta, Spec: apps.DeploymentSpec{
		Replicas: ptr.To(int32(replicas)),
		Selector: &metav1.LabelSelector{MatchLabels: labels},
		Template: core.PodTemplateSpec{
			ObjectMeta: metav1.ObjectMeta{Labels: labels},
			Spec:       core.PodSpec{Containers: []core.Container{{Name: "ferry", Image: image}}},
		},
	}}
}

func metaFor(ferry *object, name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Name: name, Annotations: map[string]string{ferryAnnotation: cache.MetaObjectToName(ferry).String()}}
}

func secretName(ferry *object) string {
	return ferry.GetNamespace() + "." + ferry.GetName()
}

// protobufClient has a scheme with one group version.
func protobufClient(config rest.Config, path string, version schema.GroupVersion, addTypes func(*runtime.Scheme) error) rest.Interface {
	scheme := runtime.NewScheme()
	if err := addTypes(scheme); err != nil {
		log.Fatal(err)
	}
	config.APIPath, config.GroupVersion = path, &version
	config.ContentType = runtime.ContentTypeProtobuf
	config.NegotiatedSerializer = serializer.NewCodecFactory(scheme).WithoutConversion()
	return must(rest.RESTClientFor(&config))
}

type responseLogger struct{ next http.RoundTripper }

func (l responseLogger) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := l.next.RoundTrip(request)
	if err == nil {
		klog.V(4).Infoln(request.Method, request.URL.RequestURI(), response.Proto, response.StatusCode, response.Header.Get("Content-Type"))
	}
	return response, err
}

func ignoreNotFound(err error) error {
	if errors.IsNotFound(err) {
		return nil
	}
	return err
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
