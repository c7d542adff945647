apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix://{{.ContainerdSocket}}
address: {{.NodeIP}}
readOnlyPort: 0
tlsCertFile: {{.CertFile "kubelet"}}
tlsPrivateKeyFile: {{.KeyFile "kubelet"}}
authentication:
  anonymous:
    enabled: false
  webhook:
    enabled: true
  x509:
    clientCAFile: {{.CertFile "ca"}}
authorization:
  mode: Webhook
clusterDNS: [{{.DNSServiceIP}}]
clusterDomain: {{.ClusterDomain}}
resolvConf: {{.ConfigPath "resolv.conf"}}
cgroupDriver: cgroupfs
cgroupRoot: /{{.Name}}
# cgroup v1 is good enough for a short-lived development cluster.
failCgroupV1: false
failSwapOn: false
enforceNodeAllocatable: []
localStorageCapacityIsolation: {{.LocalStorageCapacityIsolation}}
maxPods: 110
serializeImagePulls: false
volumePluginDir: {{.DataDir "volume-plugins"}}
podLogsDir: {{.DataDir "pod-logs"}}
containerLogMaxSize: 10Mi
containerLogMaxFiles: 3
# The disk is shared with the host, so image garbage collection and eviction
# start only when it is almost full.
imageGCHighThresholdPercent: 99
imageGCLowThresholdPercent: 98
evictionHard:
  memory.available: 50Mi
  nodefs.available: 1%
  nodefs.inodesFree: 1%
  imagefs.available: 1%
