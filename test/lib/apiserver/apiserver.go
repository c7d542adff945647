/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package apiserver runs etcd and kube-apiserver as local processes, for tests of the control plane. There are no nodes
// and no built-in controllers, so nothing runs a pod.
//
// Relative paths assume that the calling test is in a directory directly below test/.
package apiserver

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"uuid"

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
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	servingclientset "knative.dev/serving/pkg/client/clientset/versioned"

	"github.com/sidenote-dev/sidenote/test/lib/freeport"
)

// LocalImagePrefix replaces "ko://" in the image names of manifests. Knative does not resolve the tags of such images,
// and nothing pulls them, so they do not have to be built.
const LocalImagePrefix = "ko.local/"

const (
	pollInterval = 200 * time.Millisecond
	// cleanupTime is how long before the test's deadline Eventually fails, so that cleanups can still stop processes.
	cleanupTime = 10 * time.Second
	// logTailBytes is how much of a process's output a failed test prints.
	logTailBytes = 3000
)

// BinaryPath returns the absolute path of etcd, kube-apiserver or kubectl. It looks in KUBEBUILDER_ASSETS if that is
// set (see setup-envtest), and otherwise in the output directory of "./hack/cluster.sh build".
func BinaryPath(t testing.TB, name string) string {
	t.Helper()
	dir := cmp.Or(os.Getenv("KUBEBUILDER_ASSETS"), "../../../.cluster/bin")
	path, err := filepath.Abs(filepath.Join(dir, name))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(path); err != nil {
		t.Fatalf("%v: get it with \"./hack/cluster.sh build\"", err)
	}
	return path
}

// Server is a running API server.
type Server struct {
	// Config authenticates as a cluster administrator.
	Config *rest.Config

	dir string
}

// Start starts etcd and an API server on loopback and waits until the server is ready. Both are killed after the test.
func Start(t testing.TB) *Server {
	t.Helper()
	dir := t.TempDir()
	ports := FreePorts(t, 3)
	etcdURL := startEtcd(t, filepath.Join(dir, "etcd"), ports[0], ports[1])
	securePort := ports[2]

	adminToken := uuid.New().String()
	tokenFile := filepath.Join(dir, "tokens")
	if err := os.WriteFile(tokenFile, []byte(adminToken+",admin,admin,system:masters\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	// The API server requires a key for signing service account tokens, although the tests use impersonation instead.
	signingKeyFile := filepath.Join(dir, "service-accounts.key")
	if _, _, err := keyutil.LoadOrGenerateKeyFile(signingKeyFile); err != nil {
		t.Fatal(err)
	}

	StartProcess(t, nil, BinaryPath(t, "kube-apiserver"),
		"--etcd-servers="+etcdURL,
		fmt.Sprintf("--secure-port=%d", securePort),
		"--bind-address=127.0.0.1",
		"--cert-dir="+filepath.Join(dir, "certs"),
		"--token-auth-file="+tokenFile,
		"--authorization-mode=RBAC",
		// OpenShift enables this plugin, which demands further rights of whoever sets an owner reference.
		"--enable-admission-plugins=OwnerReferencesPermissionEnforcement",
		"--service-cluster-ip-range=10.0.0.0/24",
		"--service-account-issuer=https://kubernetes.default.svc",
		"--service-account-key-file="+signingKeyFile,
		"--service-account-signing-key-file="+signingKeyFile,
	)

	config := &rest.Config{
		Host:            fmt.Sprintf("https://127.0.0.1:%d", securePort),
		BearerToken:     adminToken,
		TLSClientConfig: rest.TLSClientConfig{Insecure: true},
		QPS:             2000,
		Burst:           2000,
		WarningHandler:  rest.NoWarnings{},
	}
	client := kubernetes.NewForConfigOrDie(config)
	Eventually(t, "the API server to be ready", func() error {
		_, err := client.Discovery().RESTClient().Get().AbsPath("/readyz").DoRaw(t.Context())
		return err
	})
	return &Server{Config: config, dir: dir}
}

// startEtcd starts a single-member etcd and returns its client URL.
func startEtcd(t testing.TB, dataDir string, clientPort, peerPort int) string {
	t.Helper()
	clientURL := fmt.Sprintf("http://127.0.0.1:%d", clientPort)
	peerURL := fmt.Sprintf("http://127.0.0.1:%d", peerPort)
	StartProcess(t, nil, BinaryPath(t, "etcd"),
		"--data-dir="+dataDir,
		"--unsafe-no-fsync",
		"--log-level=error",
		"--listen-client-urls="+clientURL,
		"--advertise-client-urls="+clientURL,
		"--listen-peer-urls="+peerURL,
		"--initial-advertise-peer-urls="+peerURL,
		"--initial-cluster=default="+peerURL,
	)
	return clientURL
}

// WriteKubeconfig writes a kubeconfig that impersonates user and returns its path. If user is empty, the kubeconfig
// authenticates as the administrator.
func (s *Server) WriteKubeconfig(t testing.TB, user string) string {
	t.Helper()
	const name = "test"
	kubeconfig := clientcmdapi.Config{
		Clusters:       map[string]*clientcmdapi.Cluster{name: {Server: s.Config.Host, InsecureSkipTLSVerify: true}},
		AuthInfos:      map[string]*clientcmdapi.AuthInfo{name: {Token: s.Config.BearerToken, Impersonate: user}},
		Contexts:       map[string]*clientcmdapi.Context{name: {Cluster: name, AuthInfo: name}},
		CurrentContext: name,
	}
	path := filepath.Join(s.dir, "kubeconfig-"+strings.ReplaceAll(user, ":", "-"))
	if err := clientcmd.WriteToFile(kubeconfig, path); err != nil {
		t.Fatalf("write kubeconfig: %v", err)
	}
	return path
}

// CreateObjects creates the objects in the YAML files that match the glob patterns, in order. Every pattern must match
// at least one file. If mutate is not nil, it is called on each object before the object is created.
func (s *Server) CreateObjects(t testing.TB, mutate func(*unstructured.Unstructured), patterns ...string) {
	t.Helper()
	client := dynamic.NewForConfigOrDie(s.Config)
	for _, file := range globAll(t, patterns) {
		for _, object := range readManifest(t, file) {
			if mutate != nil {
				mutate(object)
			}
			gvr, _ := meta.UnsafeGuessKindToResource(object.GroupVersionKind())
			resourceClient := client.Resource(gvr).Namespace(object.GetNamespace())
			if _, err := resourceClient.Create(t.Context(), object, metav1.CreateOptions{}); err != nil {
				t.Fatalf("create %s %s from %s: %v", object.GetKind(), object.GetName(), file, err)
			}
		}
	}
}

func globAll(t testing.TB, patterns []string) []string {
	t.Helper()
	var files []string
	for _, pattern := range patterns {
		matches, _ := filepath.Glob(pattern)
		if len(matches) == 0 {
			t.Fatalf("no files match %s", pattern)
		}
		files = append(files, matches...)
	}
	return files
}

// readManifest returns the objects in a YAML file, with "ko://" replaced by LocalImagePrefix.
func readManifest(t testing.TB, file string) []*unstructured.Unstructured {
	t.Helper()
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	data = bytes.ReplaceAll(data, []byte("ko://"), []byte(LocalImagePrefix))

	var objects []*unstructured.Unstructured
	decoder := yaml.NewYAMLOrJSONDecoder(bytes.NewReader(data), len(data))
	for {
		object := new(unstructured.Unstructured)
		err := decoder.Decode(&object.Object)
		if errors.Is(err, io.EOF) {
			return objects
		}
		if err != nil {
			t.Fatalf("decode %s: %v", file, err)
		}
		if len(object.Object) > 0 {
			objects = append(objects, object)
		}
	}
}

// ModuleDir returns the directory of a Go module that this repository depends on, such as knative.dev/serving.
func ModuleDir(t testing.TB, module string) string {
	t.Helper()
	dir, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", module).Output()
	if err != nil {
		t.Fatalf("locate module %s: %v", module, err)
	}
	return strings.TrimSpace(string(dir))
}

// StartProcess starts a program with env ("KEY=value") added to the test's environment. The process is killed after the
// test. If the test failed, the tail of the process's output is logged.
func StartProcess(t testing.TB, env []string, program string, args ...string) *exec.Cmd {
	t.Helper()
	logFile, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}

	cmd := exec.Command(program, args...)
	cmd.Env = append(os.Environ(), env...)
	cmd.Stdout = logFile
	cmd.Stderr = logFile
	if err := cmd.Start(); err != nil {
		t.Fatalf("start %s: %v", program, err)
	}

	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // The error only reports the kill.
		if !t.Failed() {
			return
		}
		if output, err := os.ReadFile(logFile.Name()); err == nil {
			t.Logf("last output of %s: %s", filepath.Base(program), output[max(0, len(output)-logTailBytes):])
		}
	})
	return cmd
}

// FreePorts returns count distinct loopback ports for servers that start later. See [freeport.Reserve].
func FreePorts(t testing.TB, count int) []int {
	t.Helper()
	var ports []int
	for range count {
		address, err := freeport.Reserve()
		if err != nil {
			t.Fatal(err)
		}
		ports = append(ports, int(netip.MustParseAddrPort(address).Port()))
	}
	return ports
}

// Eventually polls check until it returns nil. It has no timeout of its own: shortly before the deadline of
// "go test -timeout", it fails the test with the last error.
func Eventually(t testing.TB, description string, check func() error) {
	t.Helper()
	ctx := t.Context()
	if test, ok := t.(*testing.T); ok {
		if deadline, ok := test.Deadline(); ok {
			var cancel context.CancelFunc
			ctx, cancel = context.WithDeadline(ctx, deadline.Add(-cleanupTime))
			defer cancel()
		}
	}

	for {
		err := check()
		if err == nil {
			return
		}
		select {
		case <-time.After(pollInterval):
		case <-ctx.Done():
			t.Fatalf("timed out waiting for %s: %v", description, err)
		}
	}
}

// MarkServiceReady stands in for Knative Serving's controller: it sets the status of a Knative Service to Ready, with
// all traffic routed to the Revision of its current generation.
func MarkServiceReady(ctx context.Context, client servingclientset.Interface, namespace, name string) error {
	services := client.ServingV1().Services(namespace)
	service, err := services.Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return fmt.Errorf("get Knative Service %s/%s: %w", namespace, name, err)
	}

	url := apis.HTTP(name + "." + namespace + ".example.com")
	revision := fmt.Sprintf("%s-%05d", name, service.Generation)
	service.Status = servingv1.ServiceStatus{
		Status: duckv1.Status{ObservedGeneration: service.Generation},
		ConfigurationStatusFields: servingv1.ConfigurationStatusFields{
			LatestCreatedRevisionName: revision,
			LatestReadyRevisionName:   revision,
		},
		RouteStatusFields: servingv1.RouteStatusFields{
			URL:     url,
			Address: &duckv1.Addressable{URL: url},
			Traffic: []servingv1.TrafficTarget{
				{RevisionName: revision, LatestRevision: new(true), Percent: new(int64(100))},
			},
		},
	}

	conditionTypes := []apis.ConditionType{
		servingv1.ServiceConditionConfigurationsReady,
		servingv1.ServiceConditionReady,
		servingv1.ServiceConditionRoutesReady,
	}
	for _, conditionType := range conditionTypes {
		service.Status.Conditions = append(service.Status.Conditions, apis.Condition{
			Type:               conditionType,
			Status:             corev1.ConditionTrue,
			LastTransitionTime: apis.VolatileTime{Inner: metav1.Now()},
		})
	}

	if _, err := services.UpdateStatus(ctx, service, metav1.UpdateOptions{}); err != nil {
		return fmt.Errorf("update status of Knative Service %s/%s: %w", namespace, name, err)
	}
	return nil
}
