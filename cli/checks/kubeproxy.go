package checks

import (
	"cmp"
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"sigs.k8s.io/yaml"
)

// proxyConfig is a part of a KubeProxyConfiguration.
type proxyConfig struct {
	Kind, Mode, ClusterCIDR string
	IPTables, NFTables      struct{ MasqueradeAll bool }
}

func (p proxyConfig) masqueradesAll() bool {
	if p.Mode == "nftables" {
		return p.NFTables.MasqueradeAll
	}
	return p.IPTables.MasqueradeAll // IPVS reads it too
}

// kubeProxyPods returns the pods of DaemonSets, and static ones as on GKE and RKE2.
func (c *cluster) kubeProxyPods() (pods []corev1.PodSpec) {
	for _, d := range c.daemonSets {
		pods = append(pods, d.Spec.Template.Spec)
	}
	for _, p := range c.systemPods {
		pods = append(pods, p.Spec)
	}
	return slices.DeleteFunc(pods, func(p corev1.PodSpec) bool { return !hasContainer(p, "kube-proxy") })
}

func (c *cluster) checkKubeProxy(ctx context.Context) {
	pods := c.kubeProxyPods()
	ofK3s := c.k3sArgs()
	builtIn := (c.Platform == k3s && !ofK3s.isOn("disable-kube-proxy")) || c.Platform == microK8s || c.hasAutoMode()
	if len(pods) == 0 && !builtIn && c.sawWorkloads {
		report := c.block
		if c.Platform == "" { // it may be a service of the node
			report = c.warn
		}
		report("no-kube-proxy", "no kube-proxy was found, and chained mode needs it",
			"run kube-proxy on all nodes, unless it runs there outside a pod")
		return
	}

	masquerades := ofK3s.isOn("masquerade-all")
	seen := len(pods) > 0 || len(ofK3s) > 0
	configs := c.readProxyConfigs(ctx, pods)
	for _, config := range configs {
		masquerades = masquerades || config.masqueradesAll()
		c.clusterCIDR = cmp.Or(c.clusterCIDR, config.ClusterCIDR)
	}
	for _, pod := range pods {
		args := argumentsOf(pod)
		masquerades = masquerades || args.isOn("masquerade-all")
		c.clusterCIDR = cmp.Or(c.clusterCIDR, args.value("cluster-cidr"))
		seen = seen && (args.value("config") == "" || len(configs) > 0)
	}

	if masquerades {
		c.warn("masquerade-all",
			"kube-proxy hides the clients of Services by masqueradeAll; "+
				"so once a namespace is enforced, Weir chooses the backends of audited pods too",
			"turn masqueradeAll off if audit must stay passive then")
	} else if !seen {
		c.Unseen = append(c.Unseen, "the settings of kube-proxy, such as masqueradeAll")
	}
}

// readProxyConfigs reads only the ConfigMaps that the pods mount.
func (c *cluster) readProxyConfigs(ctx context.Context, pods []corev1.PodSpec) (configs []proxyConfig) {
	var names []string
	for _, pod := range pods {
		for _, v := range pod.Volumes {
			if v.ConfigMap != nil && !slices.Contains(names, v.ConfigMap.Name) && len(validation.IsDNS1123Subdomain(v.ConfigMap.Name)) == 0 {
				names = append(names, v.ConfigMap.Name)
			}
		}
	}

	for _, name := range names {
		var object corev1.ConfigMap
		c.noteUnread("the ConfigMap "+name, c.api.Get(ctx, systemPath+"/configmaps/"+name, &object))
		for _, text := range object.Data {
			var config proxyConfig
			if yaml.Unmarshal([]byte(text), &config) == nil && config.Kind == "KubeProxyConfiguration" {
				configs = append(configs, config)
			}
		}
	}
	return configs
}
