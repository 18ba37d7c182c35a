package checks

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"
)

// objects has YAML by the last element of its path. Lists lack their brackets.
type objects map[string]string

const forbidden = "forbidden"

func (o objects) Get(_ context.Context, at string, into any) error {
	if text := o[path.Base(at)]; text != forbidden {
		return yaml.Unmarshal([]byte(text), into)
	}
	return errors.New(forbidden)
}

func (o objects) List(_ context.Context, at string, each func(json.RawMessage)) error {
	if o[path.Base(at)] == forbidden {
		return errors.New(forbidden)
	}
	var items []json.RawMessage
	err := yaml.Unmarshal([]byte("["+o[path.Base(at)]+"]"), &items)
	for _, item := range items {
		each(item)
	}
	return err
}

func node(kernel, metadata string) string {
	return fmt.Sprintf("{metadata: {name: gk-1, %s}, status: {nodeInfo: {kernelVersion: %q}, addresses: [{address: 10.0.1.5}]}},", metadata, kernel)
}

func labelled(labels string) string { return node("6.12.1", "labels: {"+labels+"}") }

func k3sWith(args string) objects {
	return objects{"version": "gitVersion: v1.33.1+k3s1", "pods": "", "nodes": node("6.8.0", `annotations: {k3s.io/node-args: '["server"`+args+`]'}`)}
}

func daemonSet(name, container, pod string) string {
	return fmt.Sprintf("{spec: {template: {spec: {hostNetwork: true, containers: [{name: %s, %s}], %s}}}, status: {desiredNumberScheduled: 1}},", name, container, pod)
}

func installingInto(dir string) objects {
	return objects{"daemonsets": daemonSet("kube-flannel", "volumeMounts: [{name: v, mountPath: /host/opt/cni/bin}]", fmt.Sprintf("volumes: [{name: v, hostPath: {path: %q}}]", dir))}
}

func proxyWith(config string) objects {
	return objects{"daemonsets": daemonSet("kube-proxy", "args: [--config=/c]", "volumes: [{configMap: {name: settings}}]"),
		"settings": "data: {c: '{kind: KubeProxyConfiguration, " + config + "}'}"}
}

// check changes a cluster without findings.
func check(t *testing.T, changes objects) Report {
	all := objects{"version": "gitVersion: v1.34.0", "nodes": labelled(""),
		"pods": "{spec: {containers: [{name: kube-proxy, command: [sh, -c, 'exec kube-proxy --cluster-cidr=10.244.0.0/16']}]}}"}
	maps.Copy(all, changes)
	r, err := Survey(t.Context(), all)
	require.NoError(t, err)
	return r
}

func TestFindingsSayWhatWillNotWork(t *testing.T) {
	policyAgent := daemonSet("aws-node", "args: [--enable-network-policy=true]", "")
	for _, c := range []struct {
		name    string
		objects objects
		want    string
	}{
		{"an ordinary cluster", nil, "fits"},
		{"old Kubernetes", objects{"version": "gitVersion: v1.29.9-eks-1"}, "blocked old-kubernetes"},
		{"one old kernel", objects{"nodes": labelled("") + node("5.15.0-1092-azure", "")}, "blocked old-kernel"},
		{"a vendor's kernel", objects{"nodes": node("5.14.0-570.el9_6.x86_64", "")}, "fits backported-kernel"},
		{"no kernel", objects{"nodes": node("", "")}, "unknown"},
		{"no nodes yet", objects{"nodes": ""}, "unknown"},
		{"Windows beside Linux", objects{"nodes": labelled("") + labelled("kubernetes.io/os: windows")}, "fits no-agent"},
		{"only Fargate", objects{"nodes": node("5.10.0", "labels: {eks.amazonaws.com/compute-type: fargate}")}, "blocked no-agent no-nodes"},
		{"Auto Mode", objects{"nodes": labelled("eks.amazonaws.com/compute-type: auto"), "pods": ""}, "fits auto-mode"},
		{"Autopilot", objects{"version": "gitVersion: v1.33.1-gke.1", "nodes": strings.Replace(labelled(""), "gk-", "gk3-", 1)}, "blocked autopilot"},
		{"Pod Security", objects{"kube-system": "metadata: {labels: {pod-security.kubernetes.io/enforce: baseline}}"}, "blocked pod-security"},
		{"Cilium", objects{"daemonsets": daemonSet("cilium-agent", "", "")}, "blocked refused-plugin other-engine"},
		{"an idle Cilium", objects{"daemonsets": strings.Replace(daemonSet("cilium-agent", "", ""), ": 1", ": 0", 1)}, "fits"},
		{"Calico with BPF", objects{"daemonsets": daemonSet("calico-node", "", ""), "felixconfigurations": "{spec: {bpfEnabled: true}}"}, "blocked refused-plugin other-engine"},
		{"Calico's policies", objects{"daemonsets": daemonSet("calico-node", "", ""), "globalnetworkpolicies": "{}"}, "fits other-engine calico-policies"},
		{"no right to list them", objects{"daemonsets": daemonSet("calico-node", "", ""), "globalnetworkpolicies": forbidden}, "fits other-engine"},
		{"kind 0.23", objects{"daemonsets": daemonSet("kindnet-cni", "image: 'kindnetd:v20240513-c'", "")}, "fits"},
		{"a later kind", objects{"daemonsets": daemonSet("kindnet-cni", "image: 'kindnetd:v20250214-a'", "")}, "fits other-engine"},
		{"EKS", objects{"daemonsets": daemonSet("aws-node", "args: [--enable-network-policy=false]", "")}, "fits shared-range"},
		{"EKS with IPv6", objects{"daemonsets": daemonSet("aws-node", "env: [{name: ENABLE_IPv6, value: 'true'}]", "")}, "fits second-interface shared-range"},
		{"its policy agent on 6.12", objects{"daemonsets": policyAgent}, "fits other-engine shared-range"},
		{"its policy agent on 6.1", objects{"daemonsets": policyAgent, "nodes": node("6.1.141-155.amzn2023.x86_64", "")}, "fits no-tcx other-engine audit-only shared-range"},
		{"k3s", k3sWith(""), "fits other-engine"},
		{"k3s without its helpers", k3sWith(`,"--disable-network-policy","true","--disable-kube-proxy"`), "blocked no-kube-proxy"},
		{"k3s that masquerades", k3sWith(`,"--kube-proxy-arg","masquerade-all=true"`), "fits other-engine masquerade-all"},
		{"kube-proxy may be outside a pod", objects{"pods": ""}, "fits no-kube-proxy"},
		{"kube-proxy may be hidden", objects{"pods": forbidden}, "unknown"},
		{"IPVS that masquerades", proxyWith("mode: ipvs, iptables: {masqueradeAll: true}"), "fits masquerade-all"},
		{"the setting of another mode", proxyWith("mode: nftables, iptables: {masqueradeAll: true}"), "fits"},
		{"nodes in the default range of Services", objects{"nodes": strings.Replace(labelled(""), "10.0.", "10.100.", 1)}, "fits service-range"},
		{"the peers of a former mesh", objects{"v1alpha1": "resources: [{name: weirpeers}]", "weirpeers": "{metadata: {name: west}}"}, "fits mesh-peers"},
		{"no mesh, and no right to list one", objects{"weirpeers": forbidden}, "fits"},
		{"a folder with a command", installingInto("/a,b=$(c)"), "fits odd-folder"},
		{"an error beside unread objects", objects{"daemonsets": forbidden, "nodes": node("5.4.0", "")}, "blocked old-kernel"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := check(t, c.objects)
			got := r.Verdict
			for _, f := range r.Findings {
				got += " " + f.Code
			}
			require.Equal(t, c.want, got, r.Unread)
			require.Equal(t, r.Verdict == Fits, r.Command != "")
		})
	}
}

func TestTheCommandHasWhatThePlatformNeeds(t *testing.T) {
	pools := func(list string) objects {
		const pods = `{status: {podIPs: [{ip: 192.168.5.1}, {ip: 'fd00::5'}]}}, {status: {podIPs: [{ip: 172.16.0.5}]}}, {status: {podIPs: [{ip: 10.0.5.1}]}},
  {status: {podIPs: [{ip: 192.0.2.5}]}}, {spec: {hostNetwork: true}, status: {podIPs: [{ip: 10.7.0.1}]}}, {status: {phase: Failed, podIPs: [{ip: 10.7.0.2}]}}`
		return objects{"daemonsets": daemonSet("calico-node", "", ""), "ippools": list, "pods": pods}
	}
	canal := pools("{spec: {cidr: 192.168.0.0/16}}")
	canal["daemonsets"] = daemonSet("calico-node", "env: [{name: USE_POD_CIDR, value: 'true'}]", "")
	for _, c := range []struct {
		name    string
		objects objects
		want    string
	}{
		{"k3s", k3sWith(`,"--data-dir","/k"`), " --set cni.confDir=/k/agent/etc/cni/net.d --set cni.binDir=/k/data/cni"},
		{"k3s with another plugin", k3sWith(`,"--flannel-backend","none"`), ""},
		{"GKE", objects{"version": "gitVersion: v1.33.1-gke.1"}, " --set cni.binDir=/home/kubernetes/bin"},
		{"the plugin's folder", installingInto("/usr/lib/cni/"), " --set cni.binDir=/usr/lib/cni"},
		{"a folder with a command", installingInto("/a,b=$(c)"), ""},
		{"Calico's pools of pods", pools("{spec: {cidr: 192.168.0.0/16}}, {spec: {cidr: 'fd00::/48'}}, {spec: {cidr: 172.16.0.0/12, disabled: true}}," +
			"{spec: {cidr: 192.0.2.0/24, allowedUses: [LoadBalancer]}}"), " --set 'podCIDRs={192.168.0.0/16,fd00::/48}'"},
		{"pools without a running pod", pools("{spec: {cidr: 192.168.0.0/16}}, {spec: {cidr: 10.7.0.0/16}}, {spec: {cidr: 'fd07::/48'}}"), " --set 'podCIDRs={192.168.0.0/16}'"},
		{"Canal", canal, ""},
		{"a pool with a node", pools("{spec: {cidr: 10.0.0.0/16}}"), ""},
		{"Azure's overlay", objects{"nodes": labelled("kubernetes.azure.com/podnetwork-type: overlay")}, " --set 'podCIDRs={10.244.0.0/16}'"},
		{"Azure's subnets", objects{"daemonsets": daemonSet("azure-cns", "", "")}, ""},
		{"the usual Services", objects{"servicecidrs": "{spec: {cidrs: [10.96.0.0/16]}}"}, ""},
		{"other Services", objects{"servicecidrs": "{spec: {cidrs: [10.43.0.0/16]}}"}, " --set 'serviceCIDRs={10.43.0.0/16}'"},
	} {
		require.Equal(t, "helm install weir install/chart -n kube-system --set chained.enabled=true"+c.want, check(t, c.objects).Command, c.name)
	}
}

func TestAnAllClearNamesWhatWasNotSeen(t *testing.T) {
	r := check(t, objects{"nodes": labelled("microk8s.io/cluster: 'true'"), "pods": ""})
	require.Equal(t, Fits, r.Verdict)
	require.Regexp(t, "kernel options.*the network plugin.*masqueradeAll", strings.Join(r.Unseen, " "))
}
