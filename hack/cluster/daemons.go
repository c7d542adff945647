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

// etcd listens on the loopback interface of the node's network namespace. Neither the host nor the
// pods, which have their own loopback interfaces, can reach it.
const (
	etcdClientURL = "http://127.0.0.1:2379"
	etcdPeerURL   = "http://127.0.0.1:2380"
)

// daemon is a long-running cluster component that the node process supervises.
type daemon struct {
	name string
	// args is the program followed by its arguments.
	args []string
	// env is added to the environment of the node process.
	env []string
}

// start starts the daemon with its output appended to its log file, and returns its PID.
func (d daemon) start(l layout) (int, error) {
	logFile, err := openLogFile(l.logFile(d.name))
	if err != nil {
		return 0, err
	}
	defer logFile.Close()

	// The binaries that were built or extracted for the cluster take precedence over the host's.
	searchPath := strings.Join([]string{
		l.binDir(), l.DebianPath("usr/bin"), l.DebianPath("usr/sbin"),
		"/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin",
	}, ":")

	cmd := exec.Command(d.args[0], d.args[1:]...)
	cmd.Dir = l.stateDir()
	cmd.Stdout = logFile
	cmd.Stderr = logFile
	cmd.Env = slices.Concat(os.Environ(), []string{"PATH=" + searchPath}, d.env)
	if err := cmd.Start(); err != nil {
		return 0, fmt.Errorf("start %s: %w", d.name, err)
	}

	// Release invalidates Pid. The supervisor reaps the process with wait4(2).
	pid := cmd.Process.Pid
	return pid, cmd.Process.Release()
}

// nodeDaemons returns all daemons that the node process runs.
func nodeDaemons(cfg clusterConfig) []daemon {
	return []daemon{
		// ko pushes images to the registry from the host, and containerd pulls them from it.
		{name: "registry", args: []string{
			cfg.DebianPath("usr/bin/docker-registry"), "serve", cfg.ConfigPath("registry.yaml"),
		}},
		{name: "containerd", args: []string{
			cfg.DebianPath("usr/bin/containerd"),
			"--config=" + cfg.ConfigPath("containerd.toml"),
			"--log-level=warn",
		}},
		{name: "etcd", args: []string{
			cfg.binary("etcd"),
			"--data-dir=" + cfg.DataDir("etcd"),
			"--listen-client-urls=" + etcdClientURL,
			"--advertise-client-urls=" + etcdClientURL,
			"--listen-peer-urls=" + etcdPeerURL,
			"--initial-advertise-peer-urls=" + etcdPeerURL,
			"--initial-cluster=default=" + etcdPeerURL,
			// The cluster is disposable, so its data need not survive a power failure.
			"--unsafe-no-fsync",
			"--log-level=warn",
		}},
		{name: "kube-apiserver", args: apiServerArgs(cfg)},
		{name: "kube-controller-manager", args: []string{
			cfg.binary("kube-controller-manager"),
			"--kubeconfig=" + cfg.KubeconfigFile("controller-manager"),
			"--use-service-account-credentials=true",
			"--service-account-private-key-file=" + cfg.KeyFile("service-account"),
			"--root-ca-file=" + cfg.CertFile("ca"),
			"--cluster-signing-cert-file=" + cfg.CertFile("ca"),
			"--cluster-signing-key-file=" + cfg.KeyFile("ca"),
			"--leader-elect=false",
			"--bind-address=127.0.0.1",
			"--profiling=false",
		}},
		{name: "kube-scheduler", args: []string{
			cfg.binary("kube-scheduler"),
			"--kubeconfig=" + cfg.KubeconfigFile("scheduler"),
			"--leader-elect=false",
			"--bind-address=127.0.0.1",
			"--profiling=false",
		}},
		{name: "kube-proxy", args: []string{
			cfg.binary("kube-proxy"), "--config=" + cfg.ConfigPath("proxy.yaml"),
		}},
		{name: "kubelet", args: []string{
			cfg.binary("kubelet"),
			"--config=" + cfg.ConfigPath("kubelet.yaml"),
			"--kubeconfig=" + cfg.KubeconfigFile("kubelet"),
			"--root-dir=" + cfg.DataDir("kubelet"),
			"--hostname-override=" + cfg.Name,
			"--node-ip=" + nodeIP,
		}},
		{name: "coredns", args: []string{
			cfg.binary("coredns"), "-conf", cfg.ConfigPath("Corefile"),
		}},
		{name: "kube-network-policies", args: []string{
			cfg.binary("kube-network-policies"),
			"--kubeconfig=" + cfg.KubeconfigFile("network-policies"),
			"--nfqueue-id=" + policyQueue,
		}},
		{
			name: "traefik",
			args: []string{cfg.binary("traefik"), "--configFile=" + cfg.ConfigPath("traefik.yaml")},
			env: []string{
				"KUBECONFIG=" + cfg.KubeconfigFile("traefik"),
				// third_party/traefik/_patch/probe.go reads these.
				"PUBLIC_INGRESS_URL=http://" + loopbackAddress(ingressPort),
				"PRIVATE_INGRESS_URL=http://" + loopbackAddress(internalIngressPort),
			},
		},
	}
}

func apiServerArgs(cfg clusterConfig) []string {
	return []string{
		cfg.binary("kube-apiserver"),
		"--etcd-servers=" + etcdClientURL,
		"--advertise-address=" + nodeIP,
		fmt.Sprintf("--secure-port=%d", apiServerPort),
		"--service-cluster-ip-range=" + serviceCIDR,
		// The range includes the host port of the ingress, because Knative's conformance tests read
		// that port from the nodePort of a Service.
		fmt.Sprintf("--service-node-port-range=%d-32767", minHostPort),
		"--authorization-mode=Node,RBAC",
		"--allow-privileged=true",
		"--client-ca-file=" + cfg.CertFile("ca"),
		"--tls-cert-file=" + cfg.CertFile("apiserver"),
		"--tls-private-key-file=" + cfg.KeyFile("apiserver"),
		"--kubelet-certificate-authority=" + cfg.CertFile("ca"),
		"--kubelet-client-certificate=" + cfg.CertFile("apiserver-kubelet-client"),
		"--kubelet-client-key=" + cfg.KeyFile("apiserver-kubelet-client"),
		// The node name does not resolve in DNS.
		"--kubelet-preferred-address-types=InternalIP",
		"--requestheader-client-ca-file=" + cfg.CertFile("ca"),
		// A single CA signs all certificates, so without this flag any client could impersonate the
		// front proxy.
		"--requestheader-allowed-names=front-proxy-client",
		"--requestheader-username-headers=X-Remote-User",
		"--requestheader-group-headers=X-Remote-Group",
		"--requestheader-extra-headers-prefix=X-Remote-Extra-",
		"--proxy-client-cert-file=" + cfg.CertFile("front-proxy-client"),
		"--proxy-client-key-file=" + cfg.KeyFile("front-proxy-client"),
		"--service-account-issuer=https://kubernetes.default.svc." + clusterDomain,
		"--service-account-key-file=" + cfg.KeyFile("service-account"),
		"--service-account-signing-key-file=" + cfg.KeyFile("service-account"),
		"--profiling=false",
	}
}
