apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
authentication:
  # Relative to the copy that node.sh makes.
  x509: { clientCAFile: pki/ca.crt }
clusterDomain: cluster.local
clusterDNS: [10.244.0.1]
resolvConf: ''
volumePluginDir: /var/lib/volume-plugins
# It leaves the machine's kernel settings, cgroups and disk alone.
protectKernelDefaults: true
cgroupsPerQOS: false
enforceNodeAllocatable: []
oomScoreAdj: 0
failSwapOn: false
localStorageCapacityIsolation: false
imageGCHighThresholdPercent: 100
evictionHard: { memory.available: 100Mi }
