/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package apiserver runs an API server without a node, for tests of the control plane.
package apiserver

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
	"k8s.io/client-go/util/keyutil"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	"knative.dev/pkg/ptr"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	servingclientset "knative.dev/serving/pkg/client/clientset/versioned"
)

// BinaryPath returns the path of a program of Kubernetes: one that go -C hack/cluster run . build has built, or
// one of setup-envtest.
func BinaryPath(t testing.TB, name string) string {
	t.Helper()
	path, err := filepath.Abs(filepath.Join(cmp.Or(os.Getenv("KUBEBUILDER_ASSETS"), "../../.cluster/bin"), name))
	if err == nil {
		_, err = os.Stat(path)
	}
	if err != nil {
		t.Fatalf("%v: run go -C hack/cluster run . build", err)
	}
	return path
}

// Server is an API server that runs until a test ends. Its Config is that of an administrator.
type Server struct {
	*rest.Config
	folder string
}

// Start runs an API server.
func Start(t testing.TB) *Server {
	t.Helper()
	folder, token := t.TempDir(), uuid.NewString()
	tokens, key := filepath.Join(folder, "tokens"), filepath.Join(folder, "service-accounts.key")
	if err := os.WriteFile(tokens, []byte(token+",admin,admin,system:masters\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	ports := FreePorts(t, 3)
	etcd := fmt.Sprint("http://127.0.0.1:", ports[0])
	peer := fmt.Sprint("http://127.0.0.1:", ports[1])
	Run(t, nil, BinaryPath(t, "etcd"), "--data-dir="+filepath.Join(folder, "etcd"), "--unsafe-no-fsync", "--log-level=error",
		"--listen-client-urls="+etcd, "--advertise-client-urls="+etcd, "--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer, "--initial-cluster=default="+peer)
	// The API server signs the tokens of service accounts with this key. Nobody uses one.
	if _, _, err := keyutil.LoadOrGenerateKeyFile(key); err != nil {
		t.Fatal(err)
	}
	Run(t, nil, BinaryPath(t, "kube-apiserver"), "--etcd-servers="+etcd, fmt.Sprint("--secure-port=", ports[2]), "--bind-address=127.0.0.1",
		"--cert-dir="+filepath.Join(folder, "served"), "--token-auth-file="+tokens, "--authorization-mode=RBAC", "--service-cluster-ip-range=10.0.0.0/24",
		"--service-account-issuer=https://kubernetes.default.svc", "--service-account-key-file="+key, "--service-account-signing-key-file="+key)

	server := fmt.Sprint("https://127.0.0.1:", ports[2])
	s := &Server{&rest.Config{Host: server, BearerToken: token, TLSClientConfig: rest.TLSClientConfig{Insecure: true}, QPS: 2000, Burst: 2000, WarningHandler: rest.NoWarnings{}}, folder}
	client := kubernetes.NewForConfigOrDie(s.Config)
	Eventually(t, "the API server to respond", func() error {
		_, err := client.Discovery().RESTClient().Get().AbsPath("/readyz").DoRaw(t.Context())
		return err
	})
	return s
}

// Kubeconfig writes a kubeconfig for a user, or for the administrator if the name is empty.
func (s *Server) Kubeconfig(t testing.TB, user string) string {
	t.Helper()
	path := filepath.Join(s.folder, "kubeconfig-"+strings.ReplaceAll(user, ":", "-"))
	if err := clientcmd.WriteToFile(clientcmdapi.Config{
		Clusters:       map[string]*clientcmdapi.Cluster{"c": {Server: s.Host, InsecureSkipTLSVerify: true}},
		AuthInfos:      map[string]*clientcmdapi.AuthInfo{"u": {Token: s.BearerToken, Impersonate: user}},
		Contexts:       map[string]*clientcmdapi.Context{"x": {Cluster: "c", AuthInfo: "u"}},
		CurrentContext: "x",
	}, path); err != nil {
		t.Fatal(err)
	}
	return path
}

// Create creates the objects of manifests, which patterns name. Change may be nil.
func (s *Server) Create(t testing.TB, change func(*unstructured.Unstructured), patterns ...string) {
	t.Helper()
	client := dynamic.NewForConfigOrDie(s.Config)
	for _, pattern := range patterns {
		files, _ := filepath.Glob(pattern)
		if len(files) == 0 {
			t.Fatal("there is no ", pattern)
		}
		for _, file := range files {
			for _, object := range read(t, file) {
				if change != nil {
					change(object)
				}
				resource, _ := meta.UnsafeGuessKindToResource(object.GroupVersionKind())
				if _, err := client.Resource(resource).Namespace(object.GetNamespace()).Create(t.Context(), object, metav1.CreateOptions{}); err != nil {
					t.Fatal(file, err)
				}
			}
		}
	}
}

// read returns the objects of a manifest. Nobody pulls its images, so they aren't built.
func read(t testing.TB, file string) (objects []*unstructured.Unstructured) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	decoder := yaml.NewYAMLOrJSONDecoder(bytes.NewReader(bytes.ReplaceAll(text, []byte("ko://"), []byte(LocalImage))), len(text))
	for {
		object := new(unstructured.Unstructured)
		if err := decoder.Decode(&object.Object); errors.Is(err, io.EOF) {
			return objects
		} else if err != nil {
			t.Fatal(file, err)
		}
		if len(object.Object) > 0 {
			objects = append(objects, object)
		}
	}
}

// LocalImage begins the names of images that ko would build. Knative asks no registry for them.
const LocalImage = "ko.local/"

// Run runs a program until the test ends.
func Run(t testing.TB, environment []string, program string, arguments ...string) *exec.Cmd {
	t.Helper()
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	command := exec.Command(program, arguments...)
	command.Env, command.Stdout, command.Stderr = append(os.Environ(), environment...), log, log
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = command.Process.Kill()
		_ = command.Wait() // It was killed.
		if text, err := os.ReadFile(log.Name()); err == nil && t.Failed() {
			t.Logf("%s said at its end: %s", filepath.Base(program), text[max(0, len(text)-3000):])
		}
	})
	return command
}

// FreePorts returns loopback ports that nobody listens on.
func FreePorts(t testing.TB, count int) (ports []int) {
	t.Helper()
	for range count {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()
		ports = append(ports, listener.Addr().(*net.TCPAddr).Port)
	}
	return ports
}

// Eventually waits as long as the test may run, less the time to end its processes.
func Eventually(t testing.TB, what string, check func() error) {
	t.Helper()
	ctx := t.Context()
	if limited, isTest := t.(*testing.T); isTest {
		if deadline, found := limited.Deadline(); found {
			var cancel context.CancelFunc
			ctx, cancel = context.WithDeadline(ctx, deadline.Add(-10*time.Second))
			defer cancel()
		}
	}
	for {
		err := check()
		if err == nil {
			return
		}
		select {
		case <-time.After(200 * time.Millisecond):
		case <-ctx.Done():
			t.Fatalf("waiting for %s: %v", what, err)
		}
	}
}

// MarkServiceReady writes the status of a Knative Service whose latest Revision is ready, as Serving's controller does.
func MarkServiceReady(ctx context.Context, client servingclientset.Interface, namespace, name string) error {
	service, err := client.ServingV1().Services(namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return err
	}
	url := apis.HTTP(name + "." + namespace + ".example.com")
	revision := fmt.Sprintf("%s-%05d", name, service.Generation)
	service.Status = servingv1.ServiceStatus{
		Status: duckv1.Status{ObservedGeneration: service.Generation},
		ConfigurationStatusFields: servingv1.ConfigurationStatusFields{
			LatestCreatedRevisionName: revision, LatestReadyRevisionName: revision,
		},
		RouteStatusFields: servingv1.RouteStatusFields{URL: url, Address: &duckv1.Addressable{URL: url}, Traffic: []servingv1.TrafficTarget{
			{RevisionName: revision, LatestRevision: ptr.Bool(true), Percent: ptr.Int64(100)},
		}},
	}
	for _, condition := range []apis.ConditionType{servingv1.ServiceConditionConfigurationsReady, servingv1.ServiceConditionReady, servingv1.ServiceConditionRoutesReady} {
		service.Status.Conditions = append(service.Status.Conditions, apis.Condition{
			Type: condition, Status: corev1.ConditionTrue, LastTransitionTime: apis.VolatileTime{Inner: metav1.Now()},
		})
	}
	_, err = client.ServingV1().Services(namespace).UpdateStatus(ctx, service, metav1.UpdateOptions{})
	return err
}
