package checks

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// The defaults of the chart.
const (
	usualConfDir     = "/etc/cni/net.d"
	usualBinDir      = "/opt/cni/bin"
	usualServiceCIDR = "10.96.0.0/12"
)

// plainPath matches the paths that mean nothing special to a shell or to Helm's --set.
var plainPath = regexp.MustCompile(`^/[\w./@+-]+$`)

func (c *cluster) helmCommand(ctx context.Context) string {
	confDir, binDir := c.platformFolders()
	return "helm install weir install/chart -n kube-system --set chained.enabled=true" +
		c.folderFlag("cni.confDir", usualConfDir, confDir) +
		c.folderFlag("cni.binDir", usualBinDir, binDir) +
		prefixFlag("podCIDRs", c.podCIDRs(ctx)) +
		prefixFlag("serviceCIDRs", c.serviceCIDRs(ctx))
}

// platformFolders returns empty paths for the usual ones.
func (c *cluster) platformFolders() (confDir, binDir string) {
	switch {
	case c.hasFlannelOfK3s():
		data := cmp.Or(c.k3sArgs().value("data-dir"), c.k3sArgs().value("d"), "/var/lib/rancher/k3s")
		if !olderThan(c.Kubernetes, "1.32") { // before, the folder may change with each release
			binDir = path.Join(data, "data/cni")
		}
		return path.Join(data, "agent/etc/cni/net.d"), binDir
	case c.Platform == microK8s:
		return "/var/snap/microk8s/current/args/cni-network", "/var/snap/microk8s/current/opt/cni/bin"
	case c.Platform == gke:
		return "", "/home/kubernetes/bin"
	}
	return "", ""
}

// folderFlag prefers the folder into which the plugin installs itself.
func (c *cluster) folderFlag(value, usual, ofPlatform string) string {
	var dir string
	for _, n := range c.neighbours {
		dir = cmp.Or(dir, hostPathAt(n.pod, usual))
	}
	dir = path.Clean(cmp.Or(dir, ofPlatform, usual))

	switch {
	case dir == usual:
		return ""
	case !plainPath.MatchString(dir):
		c.warn("odd-folder", fmt.Sprintf("the command leaves out the plugin's folder %q", dir),
			"if that folder is right, give it as "+value+" in a file of values")
		return ""
	}
	return " --set " + value + "=" + dir
}

// hostPathAt returns the folder of the node that a pod mounts at a path, or at that path below /host.
func hostPathAt(pod corev1.PodSpec, inside string) string {
	for _, c := range slices.Concat(pod.InitContainers, pod.Containers) {
		for _, m := range c.VolumeMounts {
			i := slices.IndexFunc(pod.Volumes, func(v corev1.Volume) bool { return v.Name == m.Name && v.HostPath != nil })
			if i >= 0 && strings.TrimPrefix(path.Clean(m.MountPath), "/host") == inside {
				return path.Join(pod.Volumes[i].HostPath.Path, m.SubPath)
			}
		}
	}
	return ""
}

// podCIDRs returns only ranges that a plugin keeps for pods. The subnets of a cloud may have other hosts.
func (c *cluster) podCIDRs(ctx context.Context) (out []netip.Prefix) {
	switch {
	case c.nodeLabel("kubernetes.azure.com/podnetwork-type") == "overlay":
		out = parsePrefixes(strings.Split(c.clusterCIDR, ","))
	case c.runs(aws) || c.runs(azure):
		c.warn("shared-range",
			"pods may share their subnets with other hosts, so a new pod counts as world until other nodes know its address",
			"leave podCIDRs empty, or those hosts may count as pods")
	case c.runs(calico) && !c.runsWith(calico, "USE_POD_CIDR"): // with it, pods get their addresses from the Nodes
		out = c.calicoPools(ctx)
	}

	if slices.ContainsFunc(out, c.hasNodeIn) {
		return nil
	}
	return out
}

// calicoPools leaves out the pools that give no pod an address. They often stand for outside networks,
// and calico-node makes a default pool also where another plugin assigns the addresses.
func (c *cluster) calicoPools(ctx context.Context) []netip.Prefix {
	type pool struct {
		Spec struct {
			CIDR, NodeSelector string
			Disabled           bool
			AllowedUses        []string
		}
	}

	var texts []string
	for _, p := range listOfCalico[pool](ctx, c, "/ippools", "Calico's IPPools") {
		s := p.Spec
		forPods := len(s.AllowedUses) == 0 || slices.Contains(s.AllowedUses, "Workload")
		if forPods && !s.Disabled && s.NodeSelector != "!all()" {
			texts = append(texts, s.CIDR)
		}
	}

	used := slices.Concat(c.podAddresses, podAddresses(c.systemPods...))
	return slices.DeleteFunc(parsePrefixes(texts), func(p netip.Prefix) bool {
		isUnused := !slices.ContainsFunc(used, p.Contains)
		if isUnused && !c.sawAllPods {
			c.Unseen = append(c.Unseen, fmt.Sprintf("whether pods outside kube-system use Calico's pool %s, which podCIDRs lacks", p))
		}
		return isUnused
	})
}

// podAddresses returns the addresses that belong to pods, and not to their nodes.
func podAddresses(pods ...corev1.Pod) (out []netip.Addr) {
	for _, pod := range pods {
		if pod.Spec.HostNetwork || hasEnded(&pod) {
			continue
		}
		for _, ip := range pod.Status.PodIPs {
			if a, err := netip.ParseAddr(ip.IP); err == nil {
				out = append(out, a)
			}
		}
	}
	return out
}

func hasEnded(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed
}

// serviceCIDRs returns none if the chart's default fits.
func (c *cluster) serviceCIDRs(ctx context.Context) []netip.Prefix {
	usual := netip.MustParsePrefix(usualServiceCIDR)
	all := parsePrefixes(c.readServiceCIDRs(ctx))
	overlaps := c.hasNodeIn(usual)
	if overlaps && len(all) == 0 {
		c.warn("service-range", "nodes have addresses in "+usualServiceCIDR+", which the chart reserves for cluster IPs",
			"add --set 'serviceCIDRs={PREFIX}' with the range of your Services")
	}

	if overlaps || slices.ContainsFunc(all, func(p netip.Prefix) bool { return !usual.Contains(p.Addr()) }) {
		return all
	}
	return nil
}

func (c *cluster) hasNodeIn(p netip.Prefix) bool {
	return slices.ContainsFunc(c.nodes, func(n corev1.Node) bool {
		return slices.ContainsFunc(n.Status.Addresses, func(listed corev1.NodeAddress) bool {
			a, err := netip.ParseAddr(listed.Address)
			return err == nil && p.Contains(a)
		})
	})
}

// parsePrefixes skips all other texts.
func parsePrefixes(texts []string) (out []netip.Prefix) {
	for _, text := range texts {
		if p, err := netip.ParsePrefix(text); err == nil {
			out = append(out, p.Masked())
		}
	}
	return out
}

func prefixFlag(value string, prefixes []netip.Prefix) string {
	if len(prefixes) == 0 {
		return ""
	}
	var texts []string
	for _, p := range prefixes {
		texts = append(texts, p.String())
	}
	return fmt.Sprintf(" --set '%s={%s}'", value, strings.Join(texts, ","))
}
