package cmd

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"
	"time"

	"github.com/containernetworking/cni/pkg/types"

	weirtypes "github.com/weirnet/weir/pkg/types"
)

// Defaults of the network configuration.
const (
	defaultRunDir  = "/var/run/weir"
	socketName     = "weir.sock" // below the run directory
	defaultTimeout = 60 * time.Second
	defaultWait    = 30 * time.Second
)

// NetConf is the plugin's part of a network configuration. The plugin ignores all other
// keys, as the CNI spec demands: they belong to the runtime and to other plugins.
type NetConf struct {
	CNIVersion string `json:"cniVersion"`
	Name       string `json:"name"`
	Type       string `json:"type"`

	Socket         string `json:"socket"`         // of the agent; empty: RunDir/weir.sock
	RunDir         string `json:"runDir"`         // holds the delete queue
	LogFile        string `json:"logFile"`        // empty: standard error
	LogLevel       string `json:"logLevel"`       // debug, info, warn, error
	MTU            int    `json:"mtu"`            // bytes; 0: the agent's setting
	RouteMTU       int    `json:"routeMtu"`       // of the default routes, beside mtu; 0: that of the link
	Pool           string `json:"pool"`           // empty: the agent's default
	TimeoutSeconds int    `json:"timeoutSeconds"` // of a verb; 0: 60
	// AgentWaitSeconds is how long ADD waits for an agent that is starting; 0: 30.
	AgentWaitSeconds int `json:"agentWaitSeconds"`
	// ReadyBoot is the id of the boot in which an agent has set this Kubernetes node up.
	ReadyBoot string `json:"readyBoot"`
	// Chained is set if another plugin connects the pods.
	Chained *chainedConf `json:"chained"`

	IPAM       json.RawMessage `json:"ipam"`
	PrevResult json.RawMessage `json:"prevResult"`

	Args struct {
		CNI struct {
			Labels labelList `json:"labels"`
		} `json:"cni"`
	} `json:"args"`
	RuntimeConfig struct {
		IPs []string `json:"ips"`
		MAC string   `json:"mac"`
		// Bandwidth holds the limits: rates in bits per second, bursts in bits.
		Bandwidth *struct {
			IngressRate  uint64 `json:"ingressRate"`
			IngressBurst uint64 `json:"ingressBurst"`
			EgressRate   uint64 `json:"egressRate"`
			EgressBurst  uint64 `json:"egressBurst"`
		} `json:"bandwidth"`
	} `json:"runtimeConfig"`

	// The attachments that GC must keep. Attachments is the former name of the field, from drafts of CNI 1.1.
	ValidAttachments json.RawMessage `json:"cni.dev/valid-attachments"`
	Attachments      json.RawMessage `json:"cni.dev/attachments"`

	requested []netip.Addr        // from RuntimeConfig.IPs, and IP of CNI_ARGS
	bandwidth weirtypes.Bandwidth // from RuntimeConfig.Bandwidth; zero: no limit
	mac       weirtypes.MAC       // from RuntimeConfig.MAC, or MAC of CNI_ARGS; zero: any
}

// labelList reads labels in the form that the CNI conventions define: a list of pairs
// of key and value. It also accepts a plain object.
type labelList map[string]string

// UnmarshalJSON reads either form; a key given twice is an error.
func (l *labelList) UnmarshalJSON(b []byte) error {
	var object map[string]string
	if json.Unmarshal(b, &object) == nil {
		*l = object
		return nil
	}
	var pairs []struct {
		Key   string `json:"key"`
		Value string `json:"value"`
	}
	if err := json.Unmarshal(b, &pairs); err != nil {
		return errors.New("args.cni.labels must be a list of objects with key and value")
	}
	out := labelList{}
	for i, p := range pairs {
		if p.Key == "" {
			return fmt.Errorf("args.cni.labels[%d].key is empty", i)
		}
		if _, twice := out[p.Key]; twice {
			return fmt.Errorf("args.cni.labels: the key %q is given twice", p.Key)
		}
		out[p.Key] = p.Value
	}
	*l = out
	return nil
}

// parseConfig reads and checks a network configuration. Errors name the field.
func parseConfig(stdin []byte) (*NetConf, error) {
	c := &NetConf{}
	err := json.Unmarshal(stdin, c)
	if err != nil {
		var wrong *json.UnmarshalTypeError
		if errors.As(err, &wrong) {
			return nil, badConfig("field %s: a JSON %s cannot be a %s", wrong.Field, wrong.Value, wrong.Type)
		}
		return nil, types.NewError(types.ErrDecodingFailure, "read the network configuration: "+err.Error(), "mend the JSON of the CNI configuration")
	}
	if c.RunDir == "" {
		c.RunDir = defaultRunDir
	}
	if c.Socket == "" {
		c.Socket = filepath.Join(c.RunDir, socketName)
	}
	for _, f := range []struct{ field, path string }{{"runDir", c.RunDir}, {"socket", c.Socket}, {"logFile", c.LogFile}} {
		if f.path != "" && !filepath.IsAbs(f.path) {
			return nil, badConfig("field %s: %q is not an absolute path", f.field, f.path)
		}
	}
	if c.MTU != 0 && (c.MTU < 68 || c.MTU > 65535) {
		return nil, badConfig("field mtu: %d is not within 68 to 65535", c.MTU)
	}
	if c.RouteMTU != 0 && (c.RouteMTU < 68 || c.RouteMTU > c.MTU) {
		return nil, badConfig("field routeMtu: %d is not within 68 to the field mtu, %d", c.RouteMTU, c.MTU)
	}
	if c.TimeoutSeconds < 0 || c.TimeoutSeconds > 600 {
		return nil, badConfig("field timeoutSeconds: %d is not within 1 to 600", c.TimeoutSeconds)
	}
	if c.AgentWaitSeconds < 0 || c.AgentWaitSeconds > 600 {
		return nil, badConfig("field agentWaitSeconds: %d is not within 1 to 600", c.AgentWaitSeconds)
	}
	if err = c.Chained.check(); err != nil {
		return nil, err
	}
	if err = c.checkIPAM(); err != nil {
		return nil, err
	}
	if _, err = parseLevel(c.LogLevel); err != nil {
		return nil, badConfig("field logLevel: %v", err)
	}
	if c.mac, err = parseMAC(c.RuntimeConfig.MAC); err != nil {
		return nil, badConfig("field runtimeConfig.mac: %v", err)
	}
	if err = c.checkBandwidth(); err != nil {
		return nil, err
	}
	return c, c.parseIPs()
}

// checkBandwidth reads the bandwidth capability.
func (c *NetConf) checkBandwidth() error {
	b := c.RuntimeConfig.Bandwidth
	if b == nil {
		return nil
	}
	c.bandwidth = weirtypes.Bandwidth{Ingress: weirtypes.Limit{Rate: b.IngressRate, Burst: b.IngressBurst}, Egress: weirtypes.Limit{Rate: b.EgressRate, Burst: b.EgressBurst}}
	// A runtime may write its placeholder for a burst even if there is no rate.
	for name, l := range map[string]*weirtypes.Limit{"ingress": &c.bandwidth.Ingress, "egress": &c.bandwidth.Egress} {
		*l = l.Plain()
		if field, err := l.Check(); err != nil {
			return badConfig("field runtimeConfig.bandwidth.%s%s: %v", name, field, err)
		}
	}
	return nil
}

// checkIPAM refuses a delegated plugin: the agent leases the addresses.
func (c *NetConf) checkIPAM() error {
	if len(c.IPAM) == 0 || string(c.IPAM) == "null" {
		return nil
	}
	var ipam map[string]any
	if err := json.Unmarshal(c.IPAM, &ipam); err != nil {
		return badConfig("field ipam: must be an object, or left out")
	}
	if t, ok := ipam["type"]; ok && t != "" {
		return badConfig("field ipam.type: %v is not supported, because the agent leases addresses from its own pools; remove ipam", t)
	}
	return nil
}

// parseIPs reads the ips capability: addresses with or without a prefix length.
func (c *NetConf) parseIPs() error {
	seen := map[bool]string{}
	for i, text := range c.RuntimeConfig.IPs {
		a, err := parseAddr(text)
		if err != nil {
			return badConfig("field runtimeConfig.ips[%d]: %v", i, err)
		}
		if other, twice := seen[a.Is4()]; twice {
			return badConfig("field runtimeConfig.ips[%d]: %s and %s are of the same family; request at most one address of each family", i, other, text)
		}
		seen[a.Is4()] = text
		c.requested = append(c.requested, a)
	}
	return nil
}

// parseAddr reads an address with or without a prefix length.
func parseAddr(text string) (netip.Addr, error) {
	a, err := netip.ParseAddr(text)
	if err != nil {
		var p netip.Prefix
		p, err = netip.ParsePrefix(text)
		a = p.Addr()
	}
	if err != nil || a.Zone() != "" {
		return a, fmt.Errorf("%q is not an IP address", text)
	}
	return a.Unmap(), nil
}

// parseMAC reads the hardware address of one interface; zero for none.
func parseMAC(text string) (m weirtypes.MAC, err error) {
	if text == "" {
		return m, nil
	}
	if m, err = weirtypes.ParseMAC(text); err != nil {
		return m, err
	}
	if m.IsZero() || m[0]&1 != 0 {
		return m, fmt.Errorf("%q is not the address of one interface", text)
	}
	return m, nil
}

// wish adds the addresses that CNI_ARGS requests. A runtime may give the same addresses
// in runtimeConfig too, but the two must not contradict each other.
func (c *NetConf) wish(a *podArgs) error {
	refuse := func(format string, args ...any) error {
		return types.NewError(types.ErrInvalidEnvironmentVariables, "CNI_ARGS: "+fmt.Sprintf(format, args...), "request at most one address of each family, either in CNI_ARGS or in runtimeConfig")
	}
	if a.IP != "" {
		want, err := parseAddr(string(a.IP))
		if err != nil {
			return refuse("IP: %v", err)
		}
		given := false
		for _, other := range c.requested {
			if other.Is4() == want.Is4() && other != want {
				return refuse("IP %s and runtimeConfig.ips %s are of the same family", want, other)
			}
			given = given || other == want
		}
		if !given {
			c.requested = append(c.requested, want)
		}
	}
	mac, err := parseMAC(string(a.MAC))
	if err != nil {
		return refuse("MAC: %v", err)
	}
	if !mac.IsZero() && !c.mac.IsZero() && mac != c.mac {
		return refuse("MAC %s and runtimeConfig.mac %s differ", mac, c.mac)
	}
	if !mac.IsZero() {
		c.mac = mac
	}
	return nil
}

// hasPrevResult reports whether the configuration holds the result of an earlier
// plugin.
func (c *NetConf) hasPrevResult() bool {
	return len(c.PrevResult) > 0 && string(c.PrevResult) != "null"
}

// timeout is how long a verb may take.
func (c *NetConf) timeout() time.Duration {
	if c.TimeoutSeconds == 0 {
		return defaultTimeout
	}
	return time.Duration(c.TimeoutSeconds) * time.Second
}

// wait is how long ADD waits for an agent that is starting.
func (c *NetConf) wait() time.Duration {
	if c.AgentWaitSeconds == 0 {
		return defaultWait
	}
	return time.Duration(c.AgentWaitSeconds) * time.Second
}

func badConfig(format string, args ...any) error {
	return types.NewError(types.ErrInvalidNetworkConfig, "network configuration: "+fmt.Sprintf(format, args...), "mend the CNI configuration and try again")
}

// podArgs is what CNI_ARGS says about the pod.
type podArgs struct {
	types.CommonArgs
	K8S_POD_NAME               types.UnmarshallableString //nolint:revive // names of the convention
	K8S_POD_NAMESPACE          types.UnmarshallableString
	K8S_POD_UID                types.UnmarshallableString
	K8S_POD_INFRA_CONTAINER_ID types.UnmarshallableString
	IP                         types.UnmarshallableString
	MAC                        types.UnmarshallableString
}

// parseArgs reads CNI_ARGS. An unknown key is an error unless IgnoreUnknown is
// true (CNI spec, section "Parameters"; the convention's names are Kubernetes').
func parseArgs(s string) (*podArgs, error) {
	a := &podArgs{}
	if err := types.LoadArgs(s, a); err != nil {
		return nil, types.NewError(types.ErrInvalidEnvironmentVariables, "CNI_ARGS: "+err.Error(), "set IgnoreUnknown=1 if the runtime passes further arguments")
	}
	return a, nil
}

func isTrue(s string) bool { return strings.EqualFold(s, "true") || s == "1" }
