package preflight

import (
	"cmp"
	"context"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/weirnet/weir/pkg/datapath/link"
)

// podLinks matches the links of pods and of the proxy.
const podLinks = link.HostPrefix + "*"

// host checks the other software of the node.
type host struct {
	Node
	root      string          // holds proc and sys
	daemons   map[string]tree // by the name of the process, which has at most 15 bytes
	proxyMode string          // URL at which kube-proxy tells its mode
}

// firstUser is the least uid of a person. People can give their processes any name.
const firstUser = 1000

// host finds the system's processes in this network namespace.
func (n Node) host(root string) host {
	h := host{n, root, map[string]tree{}, "http://127.0.0.1:10249/proxyMode"}
	own, _ := os.Readlink(filepath.Join(root, "proc/thread-self/ns/net"))
	dirs, _ := filepath.Glob(filepath.Join(root, "proc/[1-9]*"))
	for _, dir := range slices.Backward(dirs) { // so that process 1 wins
		if netns, err := os.Readlink(dir + "/ns/net"); err != nil || netns != own {
			continue
		}
		if info, err := os.Stat(dir); err == nil {
			if uid := int(info.Sys().(*syscall.Stat_t).Uid); uid < firstUser || uid == os.Geteuid() {
				h.daemons[value(dir+"/comm")] = tree(dir + "/root")
			}
		}
	}
	return h
}

func (h host) value(path string) string { return value(filepath.Join(h.root, path)) }

func (h host) checks() []check {
	return []check{
		{"rp_filter", h.rpFilter},
		{"systemd-networkd", h.ifRunning("systemd-network", h.networkd)},
		{"systemd-udevd", h.ifRunning("systemd-udevd", udevd)},
		{"NetworkManager", h.ifRunning("NetworkManager", networkManager)},
		{"firewalld", h.ifRunning("firewalld", h.firewalld)},
		{"nftables.service", h.ifRunning("systemd", h.nftablesService)},
		{"SELinux", h.selinux}, {"AppArmor", h.apparmor}, {"kube-proxy", h.kubeProxy},
	}
}

func (h host) ifRunning(daemon string, check func(tree, *Result) error) func(context.Context, *Result) error {
	return func(_ context.Context, r *Result) error {
		if files, runs := h.daemons[daemon]; runs {
			return check(files, r)
		}
		r.Seen = "not found"
		return nil
	}
}

func processes(_ context.Context, r *Result) error {
	const initial = "pid:[4026531836]" // PROC_PID_INIT_INO
	r.Seen = "the host's daemons are visible"
	ns, err := os.Readlink("/proc/self/ns/pid")
	if ns != initial {
		r.warn("this is a container, so the following checks may miss the host's daemons", "run weir-agent preflight on the host, or in a pod with hostPID")
	}
	return err
}

func (h host) rpFilter(_ context.Context, r *Result) error {
	all := h.value("proc/sys/net/ipv4/conf/all/rp_filter")
	r.Seen = "all.rp_filter is " + all + "; Weir works with 0, 1 and 2"
	if h.NeedsLooseFilter && all == "1" {
		r.warn("with encryption, or with the tunnel and without kube-proxy, a strict rp_filter drops connections from other nodes to a host port or node port that leads to a local pod",
			writeCommand("/etc/sysctl.d/99-weir-tunnel.conf", "net.ipv4.conf.all.rp_filter = 2")+" && sysctl --system")
	}
	files, runs := h.daemons["systemd-udevd"] // it applies sysctl.d to every new link
	if !runs || all == "2" {                  // the greater number counts
		return nil
	}
	const ours = "net.ipv4.conf." + podLinks + ".rp_filter"
	s, err := files.settings("sysctl.d/*.conf")
	if cmp.Or(s[ours], s["net.ipv4.conf.*.rp_filter"]) == "1" {
		r.warn("sysctl.d makes rp_filter strict on every new link, which drops packets of Weir's proxy", writeCommand("/etc/sysctl.d/99-weir.conf", ours+" = 2")+" && systemctl restart systemd-sysctl")
	}
	return err
}

func (h host) networkd(files tree, r *Result) error {
	r.Seen = "it leaves Weir's routes and links alone"
	s, err := files.settings("systemd/networkd.conf", "systemd/networkd.conf.d/*.conf")
	if err != nil {
		return err
	}
	if isTrue(cmp.Or(s["[Network]ManageForeignRoutes"], "yes")) {
		r.warn("systemd-networkd deletes Weir's routes when it configures a link (ManageForeignRoutes); packets are lost until the agent has restored them",
			writeCommand("/etc/systemd/networkd.conf.d/weir.conf", "[Network]", "ManageForeignRoutes=no")+" && systemctl restart systemd-networkd")
	}
	if h.Tunnel && isTrue(cmp.Or(s["[Network]ManageForeignRoutingPolicyRules"], "yes")) {
		r.warn("systemd-networkd deletes the tunnel's routing rules when it configures a link (ManageForeignRoutingPolicyRules); pods may not reach other nodes until the agent has restored them",
			writeCommand("/etc/systemd/networkd.conf.d/weir-tunnel.conf", "[Network]", "ManageForeignRoutingPolicyRules=no")+" && systemctl restart systemd-networkd")
	}
	path, s, err := firstMatch(files, "*.network")
	if path != "" && !isTrue(s["[Link]Unmanaged"]) {
		r.fail("systemd-networkd configures the links of pods, because "+path+" matches them",
			writeCommand("/etc/systemd/network/00-weir.network", "[Match]", "Name="+podLinks, "Driver=veth", "[Link]", "Unmanaged=yes")+" && networkctl reload")
	}
	return err
}

func udevd(files tree, r *Result) error {
	path, s, err := firstMatch(files, "*.link")
	policy := cmp.Or(s["[Link]MACAddressPolicy"], "none")
	r.Seen = "MACAddressPolicy=" + policy + " does not change the links of pods, which are created with their addresses"
	if policy == "none" && s["[Link]MACAddress"] != "" || s["[Link]MTUBytes"] != "" {
		r.fail("systemd-udevd changes the MAC address or the MTU of pods' links, because "+path+" matches them",
			writeCommand("/etc/systemd/network/00-weir.link", "[Match]", "OriginalName="+podLinks, "[Link]", "MACAddressPolicy=none")+" && udevadm control --reload")
	}
	return err
}

// firstMatch returns the file of systemd/network that applies to the link of a pod, or "".
func firstMatch(files tree, pattern string) (string, map[string]string, error) {
	for _, path := range files.find("systemd/network/" + pattern) {
		name := "systemd/network/" + filepath.Base(path)
		s, err := files.settings(name, name+".d/*.conf")
		if err != nil {
			return "", nil, err
		}
		if matchesPods(s) {
			return path, s, nil
		}
	}
	return "", nil, nil
}

// matchesPods evaluates a [Match] section. Conditions on hardware or on the host count as false.
func matchesPods(settings map[string]string) (matches bool) {
	const name = link.HostPrefix + "0123456789ab"
	pod := map[string]string{"Name": name, "OriginalName": name, "Type": "ether", "Kind": "veth", "Driver": "veth"}
	for key, list := range settings {
		key, isCondition := strings.CutPrefix(key, "[Match]")
		if !isCondition || list == "" {
			continue
		}
		list, inverted := strings.CutPrefix(list, "!")
		listed := slices.ContainsFunc(strings.Fields(list), func(pattern string) bool {
			ok, _ := filepath.Match(pattern, pod[key])
			return ok
		})
		if pod[key] == "" || listed == inverted {
			return false
		}
		matches = true
	}
	return matches
}

func networkManager(files tree, r *Result) error {
	r.Seen = "the links of pods are unmanaged"
	s, err := files.settings("NetworkManager/NetworkManager.conf", "NetworkManager/conf.d/*.conf")
	unmanaged := strings.FieldsFunc(s["[keyfile]unmanaged-devices"], func(c rune) bool { return strings.ContainsRune(",; ", c) })
	covers := func(spec string) bool {
		return slices.Contains([]string{"*", "interface-name:" + podLinks, "type:veth", "driver:veth"}, spec)
	}
	if err == nil && !slices.ContainsFunc(unmanaged, covers) {
		r.warn("NetworkManager may take over the links of pods and delete their routes",
			writeCommand("/etc/NetworkManager/conf.d/weir.conf", "[keyfile]", "unmanaged-devices+=interface-name:"+podLinks)+" && systemctl reload NetworkManager")
	}
	return err
}

func (h host) firewalld(files tree, r *Result) error {
	const path = "/etc/firewalld/zones/trusted.xml"
	r.Seen = "the pools are in the zone trusted"
	text, err := files.read(path)
	if err != nil {
		return err
	}
	type source struct {
		Address string `xml:"address,attr"`
	}
	var zone struct {
		Sources []source `xml:"source"`
	}
	if err := xml.Unmarshal([]byte(text), &zone); err != nil && text != "" {
		return fmt.Errorf("%s: %w", path, err)
	}
	warn := func(pods, prefix string) {
		r.warn("firewalld may reject the packets of "+pods+", and each reload removes the rules of accept-forward",
			"firewall-cmd --permanent --zone=trusted --add-source="+prefix+" && firewall-cmd --reload (with several nodes, give the whole pod network)")
	}
	if len(h.Pools) == 0 {
		warn("pods", "PREFIX")
	}
	for _, pool := range h.pools() {
		if !slices.ContainsFunc(zone.Sources, func(s source) bool {
			p, err := netip.ParsePrefix(s.Address)
			return err == nil && p.Bits() <= pool.Bits() && p.Overlaps(pool)
		}) {
			warn(pool.String(), pool.String())
		}
	}
	return h.firewalldReversePath(files, r)
}

var lenientReversePath = regexp.MustCompile(`(?im)^\s*IPv6_rpfilter\s*=\s*(no|false|loose)`)

// firewalldReversePath warns because the proxy's packets enter by its own link, with the addresses of pods.
func (h host) firewalldReversePath(files tree, r *Result) error {
	const path = "/etc/firewalld/firewalld.conf"
	if !slices.ContainsFunc(h.pools(), func(p netip.Prefix) bool { return p.Addr().Is6() }) {
		return nil
	}
	text, err := files.read(path)
	if err == nil && !lenientReversePath.MatchString(text) {
		r.warn("firewalld's strict IPv6_rpfilter drops IPv6 connections under HTTP, DNS and TLS rules that leave the node",
			"set IPv6_rpfilter=loose in "+path+", or =no if firewalld does not know that value, then run firewall-cmd --reload")
	}
	return err
}

func (h host) nftablesService(files tree, r *Result) error {
	r.Seen = "it flushes no rules of Weir"
	if !h.Nftables && !h.AcceptForward || len(files.find("systemd/system/*.wants/nftables.service")) == 0 {
		return nil
	}
	for _, path := range []string{"/etc/nftables.conf", "/etc/sysconfig/nftables.conf"} {
		text, err := files.read(path)
		if err != nil {
			return err
		}
		if regexp.MustCompile(`(?m)^\s*flush\s+ruleset`).MatchString(text) {
			r.warn("each reload of nftables.service deletes Weir's rules until the agent has restored them, because "+path+" has \"flush ruleset\"",
				"replace that line by two for each of your own tables, such as: add table inet filter; delete table inet filter")
		}
	}
	return nil
}

func (h host) selinux(_ context.Context, r *Result) error {
	if r.Seen = "not enforcing"; h.value("sys/fs/selinux/enforce") != "1" {
		return nil
	}
	label := h.value("proc/self/attr/current")
	if r.Seen = "enforcing; this process is unconfined"; !strings.Contains(label, ":spc_t") && !regexp.MustCompile(`:unconfined\w*_t\b`).MatchString(label) {
		r.warn("SELinux confines this process as "+label+", which may forbid BPF", "run the agent as a systemd service or with the type spc_t; list denials with: ausearch -m avc -c weir-agent")
	}
	return nil
}

func (h host) apparmor(_ context.Context, r *Result) error {
	r.Seen = "this process is unconfined"
	if profile, confined := strings.CutSuffix(h.value("proc/self/attr/apparmor/current"), " (enforce)"); confined {
		r.warn("AppArmor confines this process by the profile "+profile+", which may forbid mounts and sysctls", "run the agent with the profile Unconfined; list denials with: journalctl -k -g apparmor")
	}
	return nil
}

func (h host) kubeProxy(ctx context.Context, r *Result) error {
	switch mode := h.askProxyMode(ctx); {
	case mode == "" && hasLink("kube-ipvs0"):
		r.Seen = `mode "ipvs"`
	case mode != "":
		r.Seen = fmt.Sprintf("mode %q", mode)
	case h.Kubernetes && h.CgroupRoot == "":
		r.Seen = "not found; without it, the node's own processes need socket-lb to reach cluster IPs"
	default:
		r.Seen = "not found"
	}
	return nil
}

// askProxyMode returns "" if no kube-proxy answers.
func (h host) askProxyMode(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, h.proxyMode, nil)
	if err != nil || !h.Kubernetes {
		return ""
	}
	answer, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return ""
	}
	defer answer.Body.Close()
	mode, err := io.ReadAll(io.LimitReader(answer.Body, 16))
	if err != nil || answer.StatusCode != http.StatusOK {
		return ""
	}
	return strings.TrimSpace(string(mode))
}
