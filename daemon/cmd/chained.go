package cmd

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"

	"github.com/spf13/pflag"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/chained"
	"github.com/weirnet/weir/pkg/chained/adopt"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/util/startup"
)

func (c *Config) chainedFlags(fs *pflag.FlagSet) {
	s := &c.chained
	s.Labelled = &chained.Labelled{}
	fs.BoolVar(&s.On, "chained", false,
		"add policies and flows to pods that another CNI plugin connects; that plugin keeps addresses, links and routes")
	fs.StringVar((*string)(&s.Mode), "chained-mode", string(chained.Audit),
		"with --chained: audit (denied traffic is reported and passes) or enforce")
	c.dropIn.flags(fs)
	fs.StringSliceVar(&s.Namespaces, "chained-enforce-namespaces", nil,
		"with --chained, namespaces that are enforced although chained-mode is audit, like those with the label weir.dev/enforce=true")
	fs.BoolVar(&s.AuditProxy, "chained-audit-proxy", false,
		"with --chained, use the proxy for the HTTP, TLS and DNS rules of audited pods too; it refuses malformed requests")
	fs.StringSliceVar(&c.netnsDirs, "chained-netns-dirs", []string{"/var/run/netns"},
		"with --chained, directories in which the runtime mounts the pods' network namespaces")
}

// chainedModules returns the modules that only chained mode has.
func (c *Config) chainedModules(bpf.Root) []startup.Module {
	if !c.chained.On {
		return nil
	}
	return []startup.Module{c.dropInModule(), c.adoptionModule(), c.exemptionsModule()}
}

// notWithChained are the settings that need Weir to own the pods' network.
var notWithChained = []string{
	"ipam", "ipv4-pool", "ipv4-gateway", "ipv6-pool", "ipv6-gateway", "mtu", "routing", "masquerade", "node-probe",
	"kube-proxy-replacement", "socket-lb", "cni-exclusive", "cni-portmap", "host-policy", "tcx", "encryption",
	"outside-traffic", "enable-egress-gateway",
}

func (c *Config) validateChained(fs *pflag.FlagSet) error {
	s := c.chained
	if s.Mode != chained.Audit && s.Mode != chained.Enforce {
		return fmt.Errorf("chained-mode: %q is not known; give audit or enforce", s.Mode)
	}
	if !s.On {
		if s.EnforcesAny() || s.AuditProxy {
			return errors.New("chained-mode, chained-enforce-namespaces and chained-audit-proxy need chained; set it too, or remove them")
		}
		return nil
	}

	var errs []error
	for _, name := range s.Namespaces {
		if !namespaceName.MatchString(name) {
			errs = append(errs, fmt.Errorf("chained-enforce-namespaces: %q is not a valid name of a namespace", name))
		}
	}

	for _, name := range notWithChained {
		f := fs.Lookup(name)
		value := f.Value.String()
		// An unquoted off in the configuration file is read as false.
		isDefault := value == f.DefValue || value == "" || (value == "false" && f.DefValue == "off")
		if !isDefault {
			errs = append(errs, fmt.Errorf(
				"%s: %s does not work with chained, where the network belongs to another plugin; remove one of the two settings", name, value))
		}
	}
	return errors.Join(errs...)
}

// checkModeSwitch refuses a node that was set up in the other mode.
func (c *Config) checkModeSwitch() error {
	if !c.chained.On {
		if links, _ := adopt.ForeignLinks(); len(links) > 0 { // the survey reports links that cannot be listed
			return fmt.Errorf("pods of another plugin run in chained mode, such as that of link %s; "+
				"start with --chained, or first run weir-agent cleanup --chained", links[0].Name)
		}
		return nil
	}

	links, _, err := upkeep.PodLinks()
	if _, missing := os.Stat(filepath.Join(c.StateDir, "sysctls.json")); len(links) > 0 || missing == nil {
		return errors.New("this node was set up without chained mode; start without --chained, " +
			"or drain the node and first run weir-agent cleanup with the former settings")
	}
	return err
}

// localPodPrefixes returns the prefixes in which a pod of this node can be.
func (c *Config) localPodPrefixes() []netip.Prefix {
	if c.chained.On {
		return []netip.Prefix{netip.PrefixFrom(netip.IPv4Unspecified(), 0), netip.PrefixFrom(netip.IPv6Unspecified(), 0)}
	}
	return c.cluster.Pools
}

// foreignMTU returns nil if Weir chooses the MTU of pods.
func (c *Config) foreignMTU() func() int {
	if c.chained.On {
		return adopt.ForeignMTU
	}
	return nil
}
