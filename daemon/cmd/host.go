package cmd

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/spf13/pflag"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/bpf/linux"
	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/hostpolicy"
)

func (c *Config) hostFlags(fs *pflag.FlagSet) {
	fs.StringVar((*string)(&c.host.Mode), "host-policy", "off", "policies with a nodeSelector: off (the API refuses them), audit (what they deny is reported and passes) or enforce")
	fs.DurationVar(&c.host.Grace, "host-policy-grace", 5*time.Minute, "with --host-policy=enforce, how long the node's first host policy only audits")
}

// validateHost completes c.host.
func (c *Config) validateHost() error {
	h := &c.host
	// An unquoted off in the configuration file is read as false.
	if !h.Mode.On() && h.Mode != hostpolicy.Off && h.Mode != "false" {
		return fmt.Errorf("host-policy: %q is not known; give off, audit or enforce", h.Mode)
	}
	if h.Grace < 0 {
		return fmt.Errorf("host-policy-grace: %s is negative; give 0 for no grace", h.Grace)
	}
	h.Node, h.DataDir = c.NodeName, c.DataDir
	h.TunnelPort = 0
	if c.Routing == "vxlan" {
		h.TunnelPort = c.cluster.Tunnel.Port
	}
	h.EncryptionPort = c.encryptionPort()
	h.EgressPort = c.egress.usedPort()
	h.Chained = c.chained.On
	c.cluster.HostPolicy = h.Mode.On()
	return nil
}

// hostPolicyRefusal returns why the API takes no host policy, or "". A chained agent that only audits refuses nothing.
func (c *Config) hostPolicyRefusal() string {
	cause, next := c.host.WhyOff()
	if cause == "" || (c.chained.On && !c.chained.EnforcesAny()) {
		return ""
	}
	return cause + "; " + next
}

// passHostPolicy makes sure that the host policy of the last agent lets this one reach its stores.
func (c *Config) passHostPolicy() error {
	if !c.host.Mode.On() {
		return hostpolicy.Detach(c.BPFRoot)
	}
	c.kubernetes.access.Dial, c.store.etcd.Dial = attach.DialAsAgent, attach.DialAsAgent
	return nil
}

// restoreHostPolicy closes a rebooted node before the agent waits for its API server.
func (c *Config) restoreHostPolicy(ctx context.Context, root bpf.Root, log *slog.Logger) {
	if c.host.Mode.On() && c.kubernetes.on() && linux.HasNetfilterPrograms() {
		programs := hostpolicy.Programs{Root: root, StateDir: c.StateDir, Clang: c.Clang, UDPIdle: c.udpIdle, Log: log, Forwarded: c.cluster.NodePorts}
		c.kubernetes.hostPolicy = hostpolicy.Restore(ctx, c.host, programs)
	}
}
