package dropin

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containernetworking/cni/libcni"
	"github.com/containernetworking/cni/pkg/utils"
	"github.com/containernetworking/cni/pkg/version"
)

var errNoNetwork = errors.New("no other plugin has a CNI configuration")

const (
	noVeth      = "its pods have no veth to the node"
	openVSwitch = "Open vSwitch forwards its packets past the node's stack"
)

// unsupported has the reasons by type of plugin. An unknown plugin is accepted, and each of its links is checked.
var unsupported = map[string]string{
	"ipvlan": noVeth, "macvlan": noVeth, "vlan": noVeth, "host-device": noVeth, "sriov": noVeth,
	"antrea": openVSwitch, "kube-ovn": openVSwitch, "ovn-k8s-cni-overlay": openVSwitch,
	"cilium-cni":  "it redirects packets by BPF",
	"multus":      "it hides which plugin connects the pods",
	"multus-shim": "it hides which plugin connects the pods",
	pluginType:    "Weir is a part of this network already",
}

// network is the other plugin's configuration.
type network struct {
	*libcni.NetworkConfigList
	path string
}

// readNetwork reads the file that the runtime would use without Weir.
func readNetwork(dir string) (network, error) {
	paths, err := libcni.ConfFiles(dir, []string{".conflist", ".conf", ".json"})
	if err != nil {
		return network{}, fmt.Errorf("list the CNI configurations: %w", err)
	}
	paths = slices.DeleteFunc(paths, func(path string) bool { return filepath.Base(path) == copyName })
	if len(paths) == 0 {
		return network{}, fmt.Errorf("%w in %s; install the network plugin, or correct %s", errNoNetwork, dir, confDirSetting)
	}

	n := network{path: slices.Min(paths)}
	if n.NetworkConfigList, err = n.parse(); err != nil {
		return n, fmt.Errorf("read %s: %w", n.path, err)
	}
	return n, nil
}

func (n network) isList() bool { return filepath.Ext(n.path) == ".conflist" }

// parse leaves drop-ins out, so that a damaged one of Weir can be repaired.
func (n network) parse() (*libcni.NetworkConfigList, error) {
	text, err := os.ReadFile(n.path)
	if err != nil {
		return nil, err
	}

	if n.isList() {
		return libcni.NetworkConfFromBytes(text)
	}
	single, err := libcni.NetworkPluginConfFromBytes(text)
	if err != nil {
		return nil, err
	}
	return libcni.ConfListFromConf(single) //nolint:staticcheck // runtimes still read this format
}

// types names the other plugins, and those to which they delegate.
func (n network) types() (names []string) {
	for _, p := range n.Plugins {
		var conf struct{ Delegate struct{ Type string } }
		_ = json.Unmarshal(p.Bytes, &conf) // a plugin may give this key another meaning
		switch {
		case conf.Delegate.Type != "":
			names = append(names, p.Network.Type, conf.Delegate.Type)
		case p.Network.Type == "flannel":
			names = append(names, "flannel", "bridge")
		default:
			names = append(names, p.Network.Type)
		}
	}
	return names
}

// checkPlugins returns why Weir cannot follow the network's plugins.
func (n network) checkPlugins() error {
	for _, name := range n.types() {
		if reason := unsupported[name]; reason != "" {
			return fmt.Errorf("chained mode does not support the plugin %s in %s: %s; see https://weirnet.github.io/weir/chained/#requirements", name, n.path, reason)
		}
	}

	if err := utils.ValidateNetworkName(n.Name); err != nil { // it becomes a folder
		return fmt.Errorf("%s: %w; correct the name", n.path, err)
	}
	if ok, err := version.GreaterThanOrEqualTo(n.CNIVersion, "0.3.0"); err != nil || !ok {
		return fmt.Errorf("%s has the cniVersion %q, but chained mode needs 0.3.0 or later; raise it in that plugin's settings",
			n.path, n.CNIVersion)
	}
	return nil
}

// checkNode returns what the node lacks for this network.
func (n network) checkNode() error {
	plugins := n.types()
	if slices.Contains(plugins, "calico") {
		if _, err := net.InterfaceByName("bpfin.cali"); err == nil {
			return errors.New("chained mode does not support Calico's eBPF data plane, whose link bpfin.cali is on this node; see https://weirnet.github.io/weir/chained/#requirements")
		}
	}

	if !slices.Contains(plugins, "bridge") {
		return nil
	}
	// Otherwise netfilter sees only one direction of a connection to a backend on the same bridge.
	for _, name := range []string{"bridge-nf-call-iptables", "bridge-nf-call-ip6tables"} {
		if value, err := os.ReadFile("/proc/sys/net/bridge/" + name); err != nil || strings.TrimSpace(string(value)) != "1" {
			return fmt.Errorf("%s uses a bridge, whose packets must pass netfilter; run: modprobe br_netfilter && sysctl net.bridge.%s=1",
				n.path, name)
		}
	}
	return nil
}

// appendedByOthers returns the entries behind Weir's in the merged copy, where the installers of service meshes put theirs.
func appendedByOthers(path string) []*libcni.PluginConfig {
	list, err := network{path: path}.parse()
	if err != nil { // missing or damaged
		return nil
	}

	isWeir := func(p *libcni.PluginConfig) bool { return p.Network.Type == pluginType }
	at := slices.IndexFunc(list.Plugins, isWeir)
	if at < 0 {
		return nil
	}
	return slices.DeleteFunc(list.Plugins[at:], isWeir)
}

// merged is the network's text with Weir's entry and the appended ones. One of those replaces the original's entry of its
// type, because Linkerd moves itself to the end of every file. The runtime adds the drop-ins of others itself.
func (n network) merged(entry any, appended []*libcni.PluginConfig) ([]byte, error) {
	var fields map[string]any
	var inlined struct{ Plugins []json.RawMessage }
	if err := errors.Join(json.Unmarshal(n.Bytes, &fields), json.Unmarshal(n.Bytes, &inlined)); err != nil {
		return nil, fmt.Errorf("read %s: %w", n.path, err)
	}

	var plugins []any
	for at, p := range n.Plugins {
		replaced := slices.ContainsFunc(appended, func(other *libcni.PluginConfig) bool { return other.Network.Type == p.Network.Type })
		if at == 0 || !replaced {
			plugins = append(plugins, inlined.Plugins[at])
		}
	}
	plugins = append(plugins, entry)
	for _, p := range appended {
		plugins = append(plugins, json.RawMessage(p.Bytes))
	}

	fields["plugins"] = plugins
	return json.MarshalIndent(fields, "", "  ")
}
