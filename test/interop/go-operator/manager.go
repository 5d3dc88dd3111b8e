// The parts that controller-runtime's manager gives an operator: its configuration, a webhook server, probes and leader election.
package main

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"flag"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	admission "k8s.io/api/admission/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	coordination "k8s.io/client-go/kubernetes/typed/coordination/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
)

const (
	webhookAddress = ":9443"
	namespaceFile  = "/var/run/secrets/kubernetes.io/serviceaccount/namespace"
)

var (
	inCluster    = flag.Bool("in-cluster", false, "use the pod's ServiceAccount instead of KUBECONFIG")
	leaderElect  = flag.Bool("leader-elect", false, "reconcile only while holding a Lease in the pod's namespace")
	probeAddress = flag.String("health-probe-bind-address", "", "serve /healthz and /readyz at this address")
	certPath     = flag.String("webhook-cert-path", "", "serve the webhook with tls.crt and tls.key from this directory")
)

func loadConfig() *rest.Config {
	if *inCluster {
		return must(rest.InClusterConfig())
	}
	return must(clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG")))
}

// manage starts the probes after the webhook, so that a ready pod can admit requests. It does not return.
func manage(config *rest.Config, control func()) {
	if *certPath != "" {
		certificate := must(tls.LoadX509KeyPair(filepath.Join(*certPath, "tls.crt"), filepath.Join(*certPath, "tls.key")))
		listener := must(tls.Listen("tcp", webhookAddress, &tls.Config{Certificates: []tls.Certificate{certificate}}))
		serve(listener, validate, "/validate-example-com-v1-ferry")
	}
	if *probeAddress != "" {
		serve(must(net.Listen("tcp", *probeAddress)), func(http.ResponseWriter, *http.Request) {}, "/healthz", "/readyz")
	}
	if *leaderElect {
		whileLeading(config, control)
	} else {
		control()
	}
}

func serve(listener net.Listener, handler http.HandlerFunc, paths ...string) {
	mux := http.NewServeMux()
	for _, path := range paths {
		mux.Handle(path, handler)
	}
	go func() { log.Fatal(http.Serve(listener, mux)) }()
}

// validate admits a Ferry whose route has two ends.
func validate(w http.ResponseWriter, r *http.Request) {
	var review admission.AdmissionReview
	var ferry struct{ Spec struct{ Route string } }
	if json.NewDecoder(r.Body).Decode(&review) != nil || review.Request == nil || json.Unmarshal(review.Request.Object.Raw, &ferry) != nil {
		http.Error(w, "expected an AdmissionReview of a Ferry", http.StatusBadRequest)
		return
	}
	response := admission.AdmissionResponse{UID: review.Request.UID, Allowed: strings.Contains(ferry.Spec.Route, " to ")}
	if !response.Allowed {
		response.Result = &metav1.Status{Code: http.StatusForbidden, Message: `spec.route must have the form "A to B"`}
	}
	w.Header().Set("Content-Type", "application/json")
	json.NewEncoder(w).Encode(admission.AdmissionReview{TypeMeta: review.TypeMeta, Response: &response})
}

// whileLeading has controller-runtime's defaults: each start has a new identity, and the Lease is not released at exit.
func whileLeading(config *rest.Config, control func()) {
	pod := os.Getenv("POD_NAME")
	if pod == "" {
		log.Fatal("POD_NAME is not set")
	}
	leaderelection.RunOrDie(ctx, leaderelection.LeaderElectionConfig{
		Lock: &resourcelock.LeaseLock{
			LeaseMeta:  metav1.ObjectMeta{Name: "ferry.example.com", Namespace: string(must(os.ReadFile(namespaceFile)))},
			Client:     coordination.NewForConfigOrDie(config),
			LockConfig: resourcelock.ResourceLockConfig{Identity: pod + "_" + rand.Text()},
		},
		LeaseDuration: 15 * time.Second,
		RenewDeadline: 10 * time.Second,
		RetryPeriod:   2 * time.Second,
		Callbacks: leaderelection.LeaderCallbacks{
			OnStartedLeading: func(context.Context) { control() },
			OnStoppedLeading: func() { log.Fatal("leader election lost") },
		},
	})
}
