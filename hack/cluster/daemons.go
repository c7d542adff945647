/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
)

// etcdURL is reachable only within the namespace, and there only from the
// node: a pod's own loopback is another one.
const etcdURL = "http://127.0.0.1:2379"

// daemon is a server of the cluster.
type daemon struct {
	name        string
	arguments   []string
	environment []string
}

// start starts a daemon with its output in its log, and returns its process id.
func (d daemon) start(l layout) (int, error) {
	out, err := os.OpenFile(l.log(d.name), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return 0, err
	}
	defer out.Close()
	// Daemons look for programs in what was built and unpacked first.
	path := strings.Join([]string{
		l.path("bin"), l.debian("usr", "bin"), l.debian("usr", "sbin"),
		"/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin",
	}, ":")
	cmd := exec.Command(d.arguments[0], d.arguments[1:]...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = l.state(), out, out
	cmd.Env = slices.Concat(os.Environ(), []string{"PATH=" + path}, d.environment)
	if err := cmd.Start(); err != nil {
		return 0, fmt.Errorf("starting %s: %w", d.name, err)
	}
	pid := cmd.Process.Pid
	return pid, cmd.Process.Release()
}

// daemons are all that the node runs.
func daemons(s settings) []daemon {
	return []daemon{
		// It serves images to the machine's ko and to containerd.
		{name: "registry", arguments: []string{
			s.debian("usr", "bin", "docker-registry"), "serve", s.config("registry.yaml"),
		}},
		{name: "containerd", arguments: []string{
			s.debian("usr", "bin", "containerd"), "--config=" + s.config("containerd.toml"), "--log-level=warn",
		}},
		{name: "etcd", arguments: []string{
			s.bin("etcd"),
			"--data-dir=" + s.data("etcd"),
			"--listen-client-urls=" + etcdURL, "--advertise-client-urls=" + etcdURL,
			"--listen-peer-urls=http://127.0.0.1:2380", "--initial-advertise-peer-urls=http://127.0.0.1:2380",
			"--initial-cluster=default=http://127.0.0.1:2380",
			// Nobody mourns a throw-away cluster whose machine lost power.
			"--unsafe-no-fsync",
			"--log-level=warn",
		}},
		{name: "kube-apiserver", arguments: []string{
			s.bin("kube-apiserver"),
			"--etcd-servers=" + etcdURL,
			"--advertise-address=" + nodeAddress,
			fmt.Sprintf("--secure-port=%d", apiPort),
			"--service-cluster-ip-range=" + serviceRange,
			// With the port of the ingress, which Knative's conformance tests take from a Service.
			fmt.Sprintf("--service-node-port-range=%d-32767", firstPort),
			"--authorization-mode=Node,RBAC",
			"--allow-privileged=true",
			"--client-ca-file=" + s.certificate("ca"),
			"--tls-cert-file=" + s.certificate("apiserver"), "--tls-private-key-file=" + s.key("apiserver"),
			"--kubelet-certificate-authority=" + s.certificate("ca"),
			"--kubelet-client-certificate=" + s.certificate("apiserver-kubelet-client"),
			"--kubelet-client-key=" + s.key("apiserver-kubelet-client"),
			// The node's name resolves nowhere.
			"--kubelet-preferred-address-types=InternalIP",
			"--requestheader-client-ca-file=" + s.certificate("ca"),
			// One authority signs all: without this any client could pose as
			// the front proxy.
			"--requestheader-allowed-names=front-proxy-client",
			"--requestheader-username-headers=X-Remote-User",
			"--requestheader-group-headers=X-Remote-Group",
			"--requestheader-extra-headers-prefix=X-Remote-Extra-",
			"--proxy-client-cert-file=" + s.certificate("front-proxy-client"),
			"--proxy-client-key-file=" + s.key("front-proxy-client"),
			"--service-account-issuer=https://kubernetes.default.svc." + clusterDomain,
			"--service-account-key-file=" + s.key("service-account"),
			"--service-account-signing-key-file=" + s.key("service-account"),
			"--profiling=false",
		}},
		{name: "kube-controller-manager", arguments: []string{
			s.bin("kube-controller-manager"),
			"--kubeconfig=" + s.kubeconfig("controller-manager"),
			"--use-service-account-credentials=true",
			"--service-account-private-key-file=" + s.key("service-account"),
			"--root-ca-file=" + s.certificate("ca"),
			"--cluster-signing-cert-file=" + s.certificate("ca"), "--cluster-signing-key-file=" + s.key("ca"),
			"--leader-elect=false",
			"--bind-address=127.0.0.1",
			"--profiling=false",
		}},
		{name: "kube-scheduler", arguments: []string{
			s.bin("kube-scheduler"),
			"--kubeconfig=" + s.kubeconfig("scheduler"),
			"--leader-elect=false",
			"--bind-address=127.0.0.1",
			"--profiling=false",
		}},
		{name: "kube-proxy", arguments: []string{
			s.bin("kube-proxy"), "--config=" + s.config("proxy.yaml"),
		}},
		{name: "kubelet", arguments: []string{
			s.bin("kubelet"),
			"--config=" + s.config("kubelet.yaml"),
			"--kubeconfig=" + s.kubeconfig("kubelet"),
			"--root-dir=" + s.data("kubelet"),
			"--hostname-override=" + s.Name,
			"--node-ip=" + nodeAddress,
		}},
		{name: "coredns", arguments: []string{
			s.bin("coredns"), "-conf", s.config("Corefile"),
		}},
		{name: "traefik",
			arguments:   []string{s.bin("traefik"), "--configFile=" + s.config("traefik.yaml")},
			environment: []string{"KUBECONFIG=" + s.kubeconfig("traefik")},
		},
	}
}
