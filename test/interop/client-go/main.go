// Reads objects with client-go and writes them back unchanged, as an operator does.
//
//	kubectl get … --output=json | write-back KUBECONFIG
//
// Built-in kinds pass through their Go types as protobuf. Other kinds are unstructured JSON, as in a dynamic client.
// For each object, it prints one line of JSON.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"

	admissionregistration "k8s.io/api/admissionregistration/v1"
	apps "k8s.io/api/apps/v1"
	autoscaling "k8s.io/api/autoscaling/v2"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	discovery "k8s.io/api/discovery/v1"
	networking "k8s.io/api/networking/v1"
	policy "k8s.io/api/policy/v1"
	rbac "k8s.io/api/rbac/v1"
	scheduling "k8s.io/api/scheduling/v1"
	"k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/util/retry"
)

type object interface {
	runtime.Object
	metav1.Object
}

type version struct {
	Generation      int64  `json:"generation"`
	ResourceVersion string `json:"resourceVersion"`
}

type outcome struct {
	Kind string `json:"kind"`
	Name string `json:"name"`
	// The media type of the server's answer to the update.
	ContentType string  `json:"contentType"`
	Read        version `json:"read"`
	Written     version `json:"written"`
	Error       string  `json:"error,omitempty"`
}

func main() {
	config, err := clientcmd.BuildConfigFromFlags("", os.Args[1])
	check(err)
	// The scheme of client-go has every group and version, and would take much longer to compile.
	scheme := runtime.NewScheme()
	groups := runtime.NewSchemeBuilder(admissionregistration.AddToScheme, apps.AddToScheme, autoscaling.AddToScheme,
		batch.AddToScheme, core.AddToScheme, discovery.AddToScheme, networking.AddToScheme, policy.AddToScheme,
		rbac.AddToScheme, scheduling.AddToScheme)
	check(groups.AddToScheme(scheme))
	var list unstructured.UnstructuredList
	check(json.NewDecoder(os.Stdin).Decode(&list))
	for _, item := range list.Items {
		result := outcome{Kind: item.GetKind(), Name: item.GetName()}
		// A controller may write between the read and the update.
		err := retry.OnError(retry.DefaultBackoff, errors.IsConflict, func() error {
			return writeBack(*config, scheme, &item, &result)
		})
		if err != nil {
			result.Error = err.Error()
		}
		check(json.NewEncoder(os.Stdout).Encode(result))
	}
}

func writeBack(config rest.Config, scheme *runtime.Scheme, item *unstructured.Unstructured, result *outcome) error {
	kind := item.GroupVersionKind()
	groupVersion := kind.GroupVersion()
	config.GroupVersion = &groupVersion
	config.APIPath = "/apis"
	if kind.Group == "" {
		config.APIPath = "/api"
	}
	config.NegotiatedSerializer = serializer.NewCodecFactory(scheme).WithoutConversion()
	config.ContentType = runtime.ContentTypeJSON
	var read, written object = &unstructured.Unstructured{}, &unstructured.Unstructured{}
	if typed, err := scheme.New(kind); err == nil {
		config.ContentType = runtime.ContentTypeProtobuf
		read, written = typed.(object), typed.DeepCopyObject().(object)
	}
	config.AcceptContentTypes = config.ContentType
	client, err := rest.RESTClientFor(&config)
	if err != nil {
		return err
	}
	resource, _ := meta.UnsafeGuessKindToResource(kind)
	send := func(request *rest.Request) rest.Result {
		request = request.NamespaceIfScoped(item.GetNamespace(), item.GetNamespace() != "")
		return request.Resource(resource.Resource).Name(item.GetName()).Do(context.Background())
	}
	if err := send(client.Get()).Into(read); err != nil {
		return fmt.Errorf("get: %w", err)
	}
	// The decoder clears the kind, which an unstructured object needs.
	read.GetObjectKind().SetGroupVersionKind(kind)
	if err := send(client.Put().Body(read)).ContentType(&result.ContentType).Into(written); err != nil {
		return fmt.Errorf("update: %w", err)
	}
	result.Read = version{read.GetGeneration(), read.GetResourceVersion()}
	result.Written = version{written.GetGeneration(), written.GetResourceVersion()}
	return nil
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
