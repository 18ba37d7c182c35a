// Package kube tests Weir on a real kubelet.
//
// # What
//
// The tests of "make test-kube" install Weir by the commands of docs/kubernetes.md or by Helm:
//
//	OnTwoSubnets      the manifest on two nodes whose firewalls drop forwarded packets, behind a router that drops the addresses
//	                  of pods; a rollout behind a node port, and Kubernetes' own NetworkPolicy specs
//	TwoKubelets       the same steps on one link, with native routing and without kube-proxy
//	BesideKubeProxy   one node that has a former network plugin
//	WithoutKubeProxy  one node, with the NetworkPolicy specs
//	ServiceSpecs      Kubernetes' own specs of Services on three subnets, without kube-proxy
//	ControlPlaneNode  a node with an endpoint of the Service kubernetes reboots, and its agent is held back for a minute
//	Upgrade           from the last release, under the load of the day, with outside clients and watches; then a node joins. There are four:
//	                  UpgradeByHelm, which also rolls back, and UpgradeByManifest, each OfANativeCluster and OfATunnelCluster
//
// These variables of make or of the environment change a run:
//
//	FOCUS     regular expression for the names of the specs, or "three" or "dozen"; default: all 48 that need no SCTP
//	CLUSTER   one of the names above; default: all
//	PROCS     number of specs that run at the same time in each cluster; default 4
//	ROUTING   of several nodes without kube-proxy: vxlan or native
//	FAMILIES  of the cluster without kube-proxy: ipv4,ipv6 (default), ipv6,ipv4, ipv4 or ipv6
//
// "make test-newest" repeats these tests and the month of chained mode with the Kubernetes that upstream/go.mod names.
// To raise that version, edit the lines "replace" too.
//
// "make conformance" runs the 30 tests of network-policy-api for ClusterNetworkPolicy on two nodes without kube-proxy, over IPv4.
// Tests and manifests are unchanged, but a verdict may take a minute instead of ten seconds. If the kernel lacks SCTP, the pods imitate
// its handshake on raw sockets. The output then says so, and the run shows no conformance for SCTP. FOCUS is a regular expression for
// the names of the tests, and ROUTING is as above.
//
// "make day" runs an ordinary day on two nodes, with and without kube-proxy: CoreDNS, PostgreSQL and nginx under default deny
// and under HTTP, DNS and TLS rules, while pods, Weir, the API server and a node come and go. At the end, weir asks the cluster
// from outside the nodes. To extend it, add to the workloads in testdata/day/values.yaml,
// or to the lists disturbances and checks. Its variables:
//
//	FORM      short: three minutes, with small tables; default: 20 minutes, with the chart's defaults
//	CLUSTER   BesideKubeProxy or WithoutKubeProxy; default: both, side by side
//	RELEASE   a commit of test/compat/releases.txt, whose chart and programs replace those of the tree
//	VALUES    more values of the chart, such as routing=native. With
//	          encryption=wireguard,podCIDRs={10.244.0.0/16}, the day also rotates the keys
//
// "make test-encryption" follows docs/encryption.md on a running cluster, under the load of the day.
//
// "make test-mesh" starts two clusters with one kubelet each. CLUSTER=ByTheGuide follows docs/mesh.md, and
// KeepsTheUpstreamSpecs runs the NetworkPolicy specs after a join. WithEncryptionAfterAnUpgrade begins with 0.4.0 and
// a third kubelet, and ends with a rollback. FAMILIES, FOCUS and VALUES are as above.
//
// "make test-egress" follows docs/egress.md on two nodes, and cuts the gateway off.
//
// "make conformance-mcs" runs the 28 unchanged specs of the Multi-Cluster Services API on two clusters, with CoreDNS and the
// steps of docs/mesh.md. Its pods run Debian's socat, nc and nslookup. FOCUS is a regular expression for the specs.
//
// "make test-chained" adds Weir to two nodes that another plugin connects. CLUSTER chooses among its tests:
//
//	Day               follows docs/chained.md on flannel, under the load of the day
//	SpecsOnFlannel    the NetworkPolicy specs, with the drop-in
//	SpecsOnRouted     the same on routed veths with source rules, with the merged copy; only here has kube-proxy the mode nftables
//	Failures          undoes failed installs and upgrades, with the folders of k3s
//	NewNode           a third node joins under enforcement, while a denied client probes its pods
//	Rollback          upgrades the last release to the tree and rolls it back, while it enforces on flannel
//	FirstWay          follows the README from traffic to enforced policies, one for each workload
//	BesideKubeRouter  the README and four repairs, while kube-router enforces NetworkPolicies too; secondengine/ has the steps
//	Month             the README's policies for namespaces beside kube-router, through a month's changes, a tightening and the
//	                  emergency switch. The commands and their output stay in transcript.txt, beside the logs
//
// "make test-ui" follows docs/flows.md, with nginx as the login proxy and Chromium as the browser. CLUSTER is WhileWeirOnlyAudits,
// on flannel, or WithTwoFamilies, where Weir is the network.
//
// "make machines" joins a guest of test/machines by kubeadm. It has systemd, cgroup v2 and a bond, and runs the whole chart and
// CoreDNS through link failures, a reboot and a power cut. Its files are in testdata/kubeadm. It needs most of a core.
//
// # Neighbours
//
// apiserver/ runs the API server and node/node.sh all the rest. upstream/ is the module of the specs, containerd/
// that of the runtime, and workloads/ that of CoreDNS and the day's clients. programs.sh installs the programs into a cache outside the tree.
//
// # Rules
//
// The tests have the build tag kube, so "make e2e" leaves them out. The node has its own namespaces and cgroups, and ends
// with the test's process, even if that is killed. Logs and reports stay in build/kube. Only hosts with cgroup v1 were tried.
//
// # Try it
//
//	make test-kube FOCUS=default-deny
//	make day FORM=short CLUSTER=WithoutKubeProxy
package kube
