// An operator with the habits of one built on controller-runtime: discovery, cached reads of ten kinds, a rate-limited queue, and a
// webhook in the same process. A Database owns a StatefulSet, a ConfigMap, a PodDisruptionBudget and one or two Services. Its Secret has
// no owner, and a finalizer deletes it.
package main

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"net/http"
	"os"
	"reflect"
	"slices"

	admission "k8s.io/api/admission/v1"
	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	policy "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/utils/ptr"
)

const (
	finalizer = "example.com/password"
	// The label that holds the name of an object's Database.
	databaseLabel = "example.com/database"
)

var (
	ctx          = context.Background()
	groupVersion = schema.GroupVersion{Group: "example.com", Version: "v1"}
	bug          = flag.String("bug", "", "plant a bug: intermediate-state, stale-delete or early-finalizer")
	webhookAddr  = flag.String("webhook-address", "", "the webhook's HOST:PORT; TLS_CERT and TLS_KEY hold its certificate")
)

type database = unstructured.Unstructured

type object interface {
	runtime.Object
	metav1.Object
}

type status struct {
	ReadyReplicas      int32              `json:"readyReplicas"`
	ObservedGeneration int64              `json:"observedGeneration"`
	Conditions         []metav1.Condition `json:"conditions"`
}

// A kind is the client and the cache of one built-in resource.
type kind struct {
	client   rest.Interface
	resource string
	store    cache.Store
}

type operator struct {
	databases dynamic.NamespaceableResourceInterface
	store     cache.Store
	kinds     map[reflect.Type]kind
}

func main() {
	flag.Parse()
	go serveWebhook()
	config := must(clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG")))
	config.QPS, config.Burst = -1, 0
	o := operator{databases: dynamic.NewForConfigOrDie(config).Resource(groupVersion.WithResource("databases")), kinds: map[reflect.Type]kind{}}

	queue := workqueue.NewTypedRateLimitingQueue(workqueue.DefaultTypedControllerRateLimiter[cache.ObjectName]())
	enqueue := func(changed any) {
		if tombstone, ok := changed.(cache.DeletedFinalStateUnknown); ok {
			changed = tombstone.Obj
		}
		if db, ok := changed.(*database); ok {
			queue.Add(cache.MetaObjectToName(db))
		} else if name, ok := changed.(object).GetLabels()[databaseLabel]; ok {
			queue.Add(cache.NewObjectName(changed.(object).GetNamespace(), name))
		}
	}
	var synced []cache.InformerSynced
	inform := func(source cache.ListerWatcher, example runtime.Object) cache.Store {
		informer := cache.NewSharedInformer(source, example, 0)
		must(informer.AddEventHandler(cache.ResourceEventHandlerFuncs{
			AddFunc: enqueue, UpdateFunc: func(_, changed any) { enqueue(changed) }, DeleteFunc: enqueue,
		}))
		synced = append(synced, informer.HasSynced)
		go informer.Run(ctx.Done())
		return informer.GetStore()
	}
	scheme := runtime.NewScheme()
	types := runtime.NewSchemeBuilder(core.AddToScheme, apps.AddToScheme, batch.AddToScheme, policy.AddToScheme)
	must(0, types.AddToScheme(scheme))
	config.ContentType, config.NegotiatedSerializer = runtime.ContentTypeProtobuf, serializer.NewCodecFactory(scheme).WithoutConversion()
	discover(config, "/api", "/apis", "/api/v1", "/apis/apps/v1", "/apis/batch/v1", "/apis/policy/v1", "/apis/example.com/v1")
	for _, example := range []object{
		&apps.StatefulSet{}, &batch.Job{}, &policy.PodDisruptionBudget{}, &core.ConfigMap{}, &core.Secret{},
		&core.Service{}, &core.ServiceAccount{}, &core.Pod{}, &core.PersistentVolumeClaim{},
	} {
		kinds, _, err := scheme.ObjectKinds(example)
		gvk := must(kinds, err)[0]
		config.APIPath, config.GroupVersion = dynamic.LegacyAPIPathResolverFunc(gvk), ptr.To(gvk.GroupVersion())
		client := must(rest.RESTClientFor(config))
		plural, _ := meta.UnsafeGuessKindToResource(gvk)
		source := cache.NewListWatchFromClient(client, plural.Resource, metav1.NamespaceAll, fields.Everything())
		o.kinds[reflect.TypeOf(example)] = kind{client, plural.Resource, inform(source, example)}
	}
	o.store = inform(&cache.ListWatch{
		ListFunc:  func(options metav1.ListOptions) (runtime.Object, error) { return o.databases.List(ctx, options) },
		WatchFunc: func(options metav1.ListOptions) (watch.Interface, error) { return o.databases.Watch(ctx, options) },
	}, &database{})
	cache.WaitForCacheSync(ctx.Done(), synced...)

	for name, done := queue.Get(); !done; name, done = queue.Get() {
		if err := o.reconcile(name); err != nil {
			log.Printf("reconciling %s failed: %v", name, err)
			queue.AddRateLimited(name)
		} else {
			queue.Forget(name)
		}
		queue.Done(name)
	}
}

// discover sends the requests of a REST mapper. The operator knows its resources, so it needs no answer.
func discover(config *rest.Config, paths ...string) {
	client := must(rest.UnversionedRESTClientFor(config))
	for _, path := range paths {
		accept := "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList,application/json"
		if _, err := client.Get().AbsPath(path).SetHeader("Accept", accept).DoRaw(ctx); err != nil {
			log.Printf("discovery of %s failed: %v", path, err)
		}
	}
}

// serveWebhook gives each Database a default image.
func serveWebhook() {
	certificate := must(tls.X509KeyPair([]byte(os.Getenv("TLS_CERT")), []byte(os.Getenv("TLS_KEY"))))
	server := http.Server{Addr: *webhookAddr, TLSConfig: &tls.Config{Certificates: []tls.Certificate{certificate}}}
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var review admission.AdmissionReview
		var db database
		if json.NewDecoder(r.Body).Decode(&review) != nil || review.Request == nil || db.UnmarshalJSON(review.Request.Object.Raw) != nil {
			http.Error(w, "not an AdmissionReview of a Database", http.StatusBadRequest)
			return
		}
		response := admission.AdmissionResponse{UID: review.Request.UID, Allowed: true}
		if _, found, _ := unstructured.NestedString(db.Object, "spec", "image"); !found {
			response.PatchType = ptr.To(admission.PatchTypeJSONPatch)
			response.Patch = []byte(`[{"op":"add","path":"/spec/image","value":"naru.dev/hello:1"}]`)
		}
		w.Header().Set("Content-Type", runtime.ContentTypeJSON)
		json.NewEncoder(w).Encode(admission.AdmissionReview{TypeMeta: review.TypeMeta, Response: &response})
	})
	log.Fatal(server.ListenAndServeTLS("", ""))
}

func (o operator) reconcile(name cache.ObjectName) error {
	cached, found, _ := o.store.GetByKey(name.String())
	if !found {
		return nil
	}
	db := cached.(*database).DeepCopy()
	hasFinalizer := slices.Contains(db.GetFinalizers(), finalizer)
	switch isDeleted := db.GetDeletionTimestamp() != nil; {
	case isDeleted && hasFinalizer:
		return o.finalize(db)
	case isDeleted:
		return nil
	case !hasFinalizer:
		// The event of this update queues the Database again.
		return o.setFinalizers(db, append(db.GetFinalizers(), finalizer))
	}
	if err := o.ensureChildren(db); err != nil {
		return err
	}
	return o.updateStatus(db)
}

func (o operator) ensureChildren(db *database) error {
	replicas, _, _ := unstructured.NestedInt64(db.Object, "spec", "replicas")
	image, _, _ := unstructured.NestedString(db.Object, "spec", "image")
	isExposed, _, _ := unstructured.NestedBool(db.Object, "spec", "exposed")
	own, external := metaFor(db, ""), metaFor(db, "-external")
	selector, ports := &metav1.LabelSelector{MatchLabels: own.Labels}, []core.ServicePort{{Port: 5432}}

	secret := &core.Secret{ObjectMeta: own, StringData: map[string]string{"password": rand.Text()}}
	secret.OwnerReferences = nil
	children := []object{secret}
	// The bug takes the Secret as proof that the ConfigMap was created too.
	if *bug != "intermediate-state" || o.cached(secret) == nil {
		children = append(children, &core.ConfigMap{ObjectMeta: own, Data: map[string]string{"primary": own.Name + "-0"}})
	}
	set := &apps.StatefulSet{ObjectMeta: own, Spec: apps.StatefulSetSpec{
		Replicas: ptr.To(int32(replicas)), Selector: selector, ServiceName: own.Name,
		Template: core.PodTemplateSpec{
			ObjectMeta: metav1.ObjectMeta{Labels: own.Labels},
			Spec:       core.PodSpec{Containers: []core.Container{{Name: "database", Image: image}}},
		},
	}}
	children = append(children, set,
		&core.Service{ObjectMeta: own, Spec: core.ServiceSpec{ClusterIP: core.ClusterIPNone, Selector: own.Labels, Ports: ports}},
		&policy.PodDisruptionBudget{ObjectMeta: own, Spec: policy.PodDisruptionBudgetSpec{Selector: selector, MinAvailable: ptr.To(intstr.FromInt32(1))}},
	)
	service := &core.Service{ObjectMeta: external, Spec: core.ServiceSpec{Selector: own.Labels, Ports: ports}}
	if isExposed {
		children = append(children, service)
	}
	for _, child := range children {
		if o.cached(child) == nil {
			// With a lagging cache, the child may exist. Its event queues the Database again.
			if err := o.write(db, http.MethodPost, child); err != nil && !errors.IsAlreadyExists(err) {
				return err
			}
		}
	}
	if current, ok := o.cached(set).(*apps.StatefulSet); ok && *current.Spec.Replicas != *set.Spec.Replicas {
		scaled := current.DeepCopy()
		scaled.Spec.Replicas = set.Spec.Replicas
		if err := o.write(db, http.MethodPut, scaled); err != nil {
			return err
		}
	}
	if !isExposed && o.cached(service) != nil {
		return o.write(db, http.MethodDelete, service)
	}
	return nil
}

func (o operator) updateStatus(db *database) error {
	var current status
	fields, _, _ := unstructured.NestedMap(db.Object, "status")
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(fields, &current); err != nil {
		return err
	}
	next := status{ObservedGeneration: db.GetGeneration(), Conditions: slices.Clone(current.Conditions)}
	if set, ok := o.cached(&apps.StatefulSet{ObjectMeta: metaFor(db, "")}).(*apps.StatefulSet); ok {
		next.ReadyReplicas = set.Status.ReadyReplicas
	}
	replicas, _, _ := unstructured.NestedInt64(db.Object, "spec", "replicas")
	for _, name := range []string{"Available", "Ready"} {
		condition := metav1.Condition{Type: name, Status: metav1.ConditionFalse, Reason: "WaitingForPods"}
		if ready := int64(next.ReadyReplicas); ready == replicas || name == "Available" && ready > 0 {
			condition.Status, condition.Reason = metav1.ConditionTrue, "PodsReady"
		}
		meta.SetStatusCondition(&next.Conditions, condition)
	}
	if reflect.DeepEqual(current, next) {
		return nil
	}
	db.Object["status"] = must(runtime.DefaultUnstructuredConverter.ToUnstructured(&next))
	_, err := o.databases.Namespace(db.GetNamespace()).UpdateStatus(ctx, db, metav1.UpdateOptions{})
	return err
}

func (o operator) finalize(db *database) error {
	secret := &core.Secret{ObjectMeta: metaFor(db, "")}
	others := slices.DeleteFunc(db.GetFinalizers(), func(each string) bool { return each == finalizer })
	if *bug == "early-finalizer" {
		if err := o.setFinalizers(db, others); err != nil {
			return err
		}
		return o.send(http.MethodDelete, secret)
	}
	if err := o.write(db, http.MethodDelete, secret); err != nil {
		return err
	}
	return o.setFinalizers(db, others)
}

func (o operator) setFinalizers(db *database, finalizers []string) error {
	db.SetFinalizers(finalizers)
	_, err := o.databases.Namespace(db.GetNamespace()).Update(ctx, db, metav1.UpdateOptions{})
	return err
}

// cached returns the cache's object with the same kind and name, or nil.
func (o operator) cached(child object) any {
	item, _, _ := o.kinds[reflect.TypeOf(child)].store.Get(child)
	return item
}

// write changes a child only if the cached Database has the current spec. A deletion raises the generation too.
func (o operator) write(db *database, verb string, child object) error {
	if *bug != "stale-delete" || verb != http.MethodDelete {
		live, err := o.databases.Namespace(db.GetNamespace()).Get(ctx, db.GetName(), metav1.GetOptions{})
		if err != nil {
			return err
		}
		if live.GetUID() != db.GetUID() || live.GetGeneration() != db.GetGeneration() {
			return fmt.Errorf("the cached Database is stale")
		}
	}
	return o.send(verb, child)
}

func (o operator) send(verb string, child object) error {
	kind := o.kinds[reflect.TypeOf(child)]
	request := kind.client.Verb(verb).Namespace(child.GetNamespace()).Resource(kind.resource)
	if verb != http.MethodPost {
		request.Name(child.GetName())
	}
	if verb != http.MethodDelete {
		return request.Body(child).Do(ctx).Error()
	}
	if err := request.Do(ctx).Error(); !errors.IsNotFound(err) {
		return err
	}
	return nil
}

func metaFor(db *database, suffix string) metav1.ObjectMeta {
	return metav1.ObjectMeta{
		Namespace: db.GetNamespace(), Name: db.GetName() + suffix, Labels: map[string]string{databaseLabel: db.GetName()},
		OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(db, db.GroupVersionKind())},
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
