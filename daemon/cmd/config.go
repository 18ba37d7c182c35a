package cmd

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/pkg/api"
	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/chained"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/hostpolicy"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/maps/ctmap"
	"github.com/weirnet/weir/pkg/maps/eventsmap"
	"github.com/weirnet/weir/pkg/maps/policymap"
	"github.com/weirnet/weir/pkg/metrics"
	"github.com/weirnet/weir/pkg/node/cluster"
	"github.com/weirnet/weir/pkg/node/routerpod"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/util/atomicfile"
	"github.com/weirnet/weir/pkg/util/logging"
	"github.com/weirnet/weir/pkg/util/settings"
	"github.com/weirnet/weir/pkg/workload"
)

// Config is everything that a person can set. It is read-only after Load and connect.
// Every field has a flag; the same name is the key in the configuration file
// and, upper case with WEIR_ before it and _ for -, the environment variable.
type Config struct {
	ConfigFile string
	ClusterName,
	NodeName string
	RunDir,
	StateDir,
	DataDir,
	SocketPath,
	SocketGroup,
	BPFRoot,
	SourceDir,
	CNIConfDir string

	CNIExclusive, CNIPortmap bool
	IPv4Pool, IPv4Gateway,
	IPv6Pool, IPv6Gateway string
	MTU          int
	Enforcement  string
	DenyResponse string
	LabelFilter  []string
	ingressPods  []string
	Parallel     int
	Requests     int
	Clang        string
	udpIdle      time.Duration
	RouteTable   int
	LeaseExpiry  time.Duration
	CNIWait      time.Duration
	PodNamespace string
	PolicyCheck  time.Duration
	NodeCheck    time.Duration
	NodeProbe    time.Duration
	AllowPoolOverlap,
	AcceptForward,
	TCX bool
	CTEntries,
	PolicyEntries,
	IPCacheEntries,
	BackendEntries,
	EventBytes uint32
	shareFrom           uint32
	FlowExport          string
	FlowMetricsAddr     string
	FlowMetricsContext  []string
	MetricsCompat       string
	FlowBuffer          int
	MetricsAddr         string
	LogLevel, LogFormat string
	Routing, Masquerade string
	HostRouting         string
	TunnelUnderlay      string
	ServiceCIDRs        []string
	Replacement         string // of kube-proxy
	SocketLB            bool
	CgroupRoot          string
	NonMasquerade       []string
	Observer            Observer

	services  []netip.Prefix
	podCIDRs  []string
	chained   chained.Settings
	netnsDirs []string
	dropIn    dropInSettings
	exposure  exposure
	egress    egressSettings
	cluster   cluster.Settings
	host      hostpolicy.Settings
	pool      pools
	sizes     pinned.Sizes // set by sizeTables
	proxy     proxySettings
	identity  *labels.Filter
	metrics   netip.AddrPort // invalid: off
	history   historySettings
	flowsAt   netip.AddrPort // of the metrics of flows; invalid: off

	publicKeyDir string

	routerPods []string
	routers    routerpod.Settings

	kubernetes kubernetes
	store      sharedStore
	log        *logging.Log
	values     map[string]string // all settings, as text by name
}

// pools holds the parsed addresses; they are invalid if a family is off.
type pools struct {
	v4, v6   netip.Prefix
	gw4, gw6 netip.Addr
}

// flags declares every setting with its default; parsing writes into c.
func (c *Config) flags() *pflag.FlagSet {
	host, _ := os.Hostname()
	fs := pflag.NewFlagSet("weir-agent", pflag.ContinueOnError)
	fs.SortFlags = false
	fs.Usage = func() {} // Execute prints the help
	fs.StringVar(&c.ConfigFile, "config", "", "YAML file of settings; environment variables and flags win over it")
	fs.StringVar(&c.ClusterName, "cluster-name", "default", "name of the cluster, part of every pod's labels")
	fs.StringVar(&c.NodeName, "node-name", host, "name of this node, as in its Node object")
	fs.StringVar(&c.RunDir, "run-dir", "/var/run/weir", "directory for the socket, the lock and the queue of deletions")
	fs.StringVar(&c.StateDir, "state-dir", "", "directory for state that ends with the boot: endpoints, leases, loaded programs (default RUN-DIR/state)")
	fs.StringVar(&c.DataDir, "data-dir", "/var/lib/weir", "directory for state that must survive a reboot: policies and settings of the API, last good versions of sources, identity numbers")
	fs.StringVar(&c.SocketPath, "socket-path", "", "unix socket of the REST API (default RUN-DIR/weir.sock)")
	fs.StringVar(&c.SocketGroup, "socket-group", "", "group that may also use the socket; empty: root only")
	fs.StringVar(&c.BPFRoot, "bpf-root", "/sys/fs/bpf/weir", "directory on a bpffs for maps and programs")
	fs.StringVar(&c.SourceDir, "source-dir", "", "directory of Kubernetes YAML to watch, with the directories below it; empty: none")
	c.kubernetes.flags(fs)
	fs.StringVar(&c.CNIConfDir, "cni-conf-dir", "", "directory for the CNI configuration, which is written once the agent is ready; empty: it is not written")
	fs.BoolVar(&c.CNIExclusive, "cni-exclusive", false, "rename the other configurations in --cni-conf-dir to *.weir-off, except one that calls Weir; cleanup restores them")
	fs.BoolVar(&c.CNIPortmap, "cni-portmap", false, "add the plugin portmap to the CNI configuration, for hostPorts; the runtime then speaks CNI 1.0, without GC and STATUS")
	fs.StringVar(&c.IPv4Pool, "ipv4-pool", "10.244.0.0/24", "IPv4 prefix of this node's pods; empty: no IPv4")
	fs.StringVar(&c.IPv4Gateway, "ipv4-gateway", "", "address of the node in the IPv4 pool (default: the first one)")
	fs.StringVar(&c.IPv6Pool, "ipv6-pool", "", "IPv6 prefix of this node's pods; empty: no IPv6")
	fs.StringVar(&c.IPv6Gateway, "ipv6-gateway", "", "address of the node in the IPv6 pool (default: the first one)")
	fs.IntVar(&c.MTU, "mtu", 0, "MTU of pod interfaces, bytes (default: with --routing the least MTU of the node's uplinks, otherwise 1500); a tunnel subtracts its headers from the pods' default routes")
	c.chainedFlags(fs)
	c.clusterFlags(fs)
	c.encryptionFlags(fs)
	c.store.flags(fs)
	fs.StringVar(&c.Enforcement, "policy-enforcement", "default", "which pods are isolated: default (those that a policy selects), always (all) or never (none)")
	fs.StringSliceVar(&c.ingressPods, "ingress-pods", nil, k8s.IngressPodsHelp)
	fs.StringVar(&c.DenyResponse, "deny-response", "none", "the answer to a pod whose packet this node denies: none, or reject (a TCP reset, for UDP \"port unreachable\"); weir config set changes it at run time")
	c.hostFlags(fs)
	c.proxy.flags(fs)
	fs.StringSliceVar(&c.LabelFilter, "labels", nil, "prefixes of the labels that make identities; \"!\" before a prefix excludes its labels (default: the built-in list)")
	fs.IntVar(&c.Parallel, "regenerations-in-parallel", max(2, runtime.NumCPU()), "endpoints that may be built at the same time")
	fs.IntVar(&c.Parallel, "endpoint-max-regenerations-in-parallel", c.Parallel, "another name of regenerations-in-parallel")
	fs.IntVar(&c.Requests, "requests-in-parallel", api.DefaultParallel, "API requests of one kind, such as ADD, that may run at the same time; more are told to try again")
	fs.StringVar(&c.Clang, "clang", "clang-19", "compiler for program variants (shapes) that are not built in")
	fs.IntVar(&c.RouteTable, "route-table", 254, "routing table for the routes to pods")
	fs.DurationVar(&c.LeaseExpiry, "lease-expiry", 10*time.Minute, "how long an address stays leased if its CNI ADD does not finish")
	fs.DurationVar(&c.CNIWait, "cni-wait", 30*time.Second, "how long a CNI ADD waits for an agent that is starting")
	fs.StringVar(&c.PodNamespace, "default-pod-namespace", "default", "namespace of containers whose runtime gives no namespace (podman, nerdctl)")
	fs.Uint32Var(&c.CTEntries, "conntrack-entries", 0, "connections per address family; 0: by the node's CPUs and memory, and the agent's memory limit; may be changed at any restart")
	fs.DurationVar(&c.udpIdle, "udp-idle-timeout", ctmap.DefaultUDPIdle, "how long an answered flow other than TCP may be idle before the node forgets it; 1m to 24h")
	fs.Uint32Var(&c.PolicyEntries, "policy-entries", 1<<18, "entries of one policy map; may be changed at any restart")
	fs.Uint32Var(&c.shareFrom, "share-prefixes-from", 2048, "once all policies have so many CIDRs, those that the same rules select share an identity; 0: never")
	fs.DurationVar(&c.PolicyCheck, "policy-check", 10*time.Second, "how often programs, maps, pins and the links of pods are checked and repaired; a map waits one more interval for each 5,000 entries, five at most")
	fs.DurationVar(&c.NodeCheck, "node-check", 3*time.Second, "how often the agent's changes to the node (settings, addresses, routes, CNI configuration) are checked and restored; addresses and routes only if the kernel announced a change, and at every 20th check")
	fs.BoolVar(&c.AllowPoolOverlap, "allow-pool-overlap", false, "start even if a pool contains the network of the default gateway's link; addresses of the node, its router and known nodes are not leased")
	fs.BoolVar(&c.AcceptForward, "accept-forward", true, "accept the forwarded packets of pods, Services and egress gateways, the tunnel, and the pods' calls to the API server before a firewall's default drops them; false: the firewall lists what pods may reach")
	fs.BoolVar(&c.TCX, "tcx", true, "attach the programs of pods by TCX, which is faster, when no pods are being added or deleted (needs Linux 6.6); false: attach them by cls_bpf")
	fs.Uint32Var(&c.BackendEntries, "backend-entries", 131072, "backends of all Services, counted for each port and address; a change applies at the next boot of the node")
	fs.Uint32Var(&c.IPCacheEntries, "ipcache-entries", 512000, "prefixes in the ipcache map; may be changed at any restart")
	fs.Uint32Var(&c.EventBytes, "event-buffer", eventsmap.DefaultBytes, "bytes of the event ring, a power of two; may be changed at any restart")
	fs.StringVar(&c.FlowExport, "flow-export", "", "YAML file with a list of exports of flows to files; it is read again when it changes")
	fs.StringVar(&c.FlowMetricsAddr, "flow-metrics-addr", "", "listen address for the metrics of flows: IP:PORT, or a port (usually 9965) on 127.0.0.1; it may equal prometheus-serve-addr; empty: flows are not counted")
	fs.StringSliceVar(&c.FlowMetricsContext, "flow-metrics-context", []string{"source_namespace", "destination_namespace"}, "labels of the metrics of flows: source_ or destination_ with namespace, workload or pod; traffic_direction")
	fs.StringVar(&c.MetricsCompat, "metrics-compat", "", "cilium: also serve metrics under the names that Cilium and Hubble use")
	fs.IntVar(&c.FlowBuffer, "flow-buffer", 16384, "number of flows in the buffer, for weir observe and for slow readers")
	fs.StringVar(&c.MetricsAddr, "prometheus-serve-addr", "", "listen address for Prometheus metrics: IP:PORT, or a port (usually 9962) on 127.0.0.1; empty: no metrics")
	fs.StringVar(&c.LogLevel, "log-level", "info", "debug, info, warn or error, also by module: info,policy=debug; weir log level lists the modules and changes their levels at run time")
	fs.StringVar(&c.LogFormat, "log-format", "text", "text or json")
	c.Observer.flags(fs)
	c.history.flags(fs)
	return fs
}

// Load reads the settings: defaults, then the file, then the environment, then
// the flags. Unknown keys are refused with the nearest known one.
func Load(args []string, environ []string) (*Config, error) {
	c := &Config{}
	fs := c.flags()
	if err := fs.Parse(args); err != nil {
		if errors.Is(err, pflag.ErrHelp) {
			return nil, err
		}
		return nil, fmt.Errorf("%w; see weir-agent --help, or weir-agent cleanup --help", err)
	}
	if fs.NArg() > 0 {
		return nil, fmt.Errorf("argument %q is not expected; settings are flags, see weir-agent --help", fs.Arg(0))
	}
	byFlag := map[string]bool{}
	fs.Visit(func(f *pflag.Flag) { byFlag[mainName(f.Name)] = true })
	set := func(name, value, from string) error {
		f := fs.Lookup(name)
		if f == nil {
			return fmt.Errorf("%s: setting %q is not known; the most similar one is %q", from, name, nearest(name, fs))
		}
		if byFlag[mainName(name)] {
			return nil
		}
		if err := replace(f, value); err != nil {
			return fmt.Errorf("%s: %s: %w", from, name, err)
		}
		return nil
	}
	env := map[string]string{}
	for _, kv := range environ {
		k, v, _ := strings.Cut(kv, "=")
		if rest, ok := strings.CutPrefix(k, "WEIR_"); ok && !notSettings[k] {
			env[strings.ToLower(strings.ReplaceAll(rest, "_", "-"))] = v
		}
	}
	if v, ok := env["config"]; ok && !byFlag["config"] {
		c.ConfigFile = v
	}
	if err := readFile(c.ConfigFile, set); err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(mapKeys(env)) {
		if err := set(name, env[name], "environment"); err != nil {
			return nil, err
		}
	}
	err := errors.Join(c.validateChained(fs), c.validateDropIn(fs), c.validate(), c.openLog())
	c.values = map[string]string{}
	fs.VisitAll(func(f *pflag.Flag) {
		c.values[f.Name] = f.Value.String()
		if list, ok := f.Value.(pflag.SliceValue); ok { // without brackets, as a flag takes it
			c.values[f.Name] = strings.Join(list.GetSlice(), ",")
		}
	})
	c.values["identity-store"] = c.storeKind() // keep-local-store may overrule the flag
	return c, err
}

// mainName returns the same name for both names of a setting.
func mainName(name string) string {
	if name == "endpoint-max-regenerations-in-parallel" {
		return "regenerations-in-parallel"
	}
	return name
}

// notSettings are variables with the prefix that belong to tests and tools.
var notSettings = map[string]bool{"WEIR_KERNEL_TESTS": true, "WEIR_SOAK": true, "WEIR_BPFFS": true}

// replace sets a flag. A list from a stronger source replaces the list from a weaker
// one.
func replace(f *pflag.Flag, value string) error {
	if list, ok := f.Value.(pflag.SliceValue); ok {
		if err := list.Replace(nil); err != nil {
			return err
		}
	}
	f.Changed = true
	return f.Value.Set(value)
}

// readFile applies the settings of a YAML file; an empty path does nothing.
func readFile(path string, set func(name, value, from string) error) error {
	if path == "" {
		return nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("reading the configuration file: %w", err)
	}
	var values map[string]any
	if err := yaml.UnmarshalStrict(text, &values); err != nil {
		return fmt.Errorf("%s: %w; write one \"setting: value\" a line", path, err)
	}
	for _, name := range slices.Sorted(mapKeys(values)) {
		text, err := scalar(values[name])
		if err != nil {
			return fmt.Errorf("%s: %s: %w", path, name, err)
		}
		if err := set(name, text, path); err != nil {
			return err
		}
	}
	return nil
}

// scalar prints a YAML value in the form that a flag reads.
func scalar(v any) (string, error) {
	switch v := v.(type) {
	case nil:
		return "", nil
	case map[string]any:
		return "", errors.New("is a map; give a single value or a list of strings")
	case []any:
		parts := make([]string, len(v))
		for i, e := range v {
			s, ok := e.(string)
			if !ok {
				return "", fmt.Errorf("element %d is not a string", i)
			}
			parts[i] = s
		}
		return strings.Join(parts, ","), nil
	case float64:
		return fmt.Sprintf("%.0f", v), nil
	}
	return fmt.Sprint(v), nil
}

// namespaceName is a label of RFC 1123, as names of namespaces are.
var namespaceName = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$`)

// validate fills in defaults that depend on other settings, and refuses settings that
// cannot work.
func (c *Config) validate() error {
	if c.StateDir == "" {
		c.StateDir = filepath.Join(c.RunDir, "state")
	}
	if c.SocketPath == "" {
		c.SocketPath = filepath.Join(c.RunDir, "weir.sock")
	}
	for _, dir := range [][2]string{{"run-dir", c.RunDir}, {"state-dir", c.StateDir}, {"data-dir", c.DataDir}, {"bpf-root", c.BPFRoot}, {"socket-path", c.SocketPath}} {
		if !filepath.IsAbs(dir[1]) {
			return fmt.Errorf("%s: %q is not an absolute path", dir[0], dir[1])
		}
	}
	if len(c.SocketPath) > 107 {
		return fmt.Errorf("socket-path: %q is longer than the 107 bytes that a unix socket may have (unix(7))", c.SocketPath)
	}
	if c.NodeName == "" {
		return errors.New("node-name: is empty, and the host has no name; give a node-name")
	}
	if c.ClusterName == "" {
		return errors.New("cluster-name: is empty; give a name such as \"default\"")
	}
	if !slices.Contains([]string{"default", "always", "never"}, c.Enforcement) {
		return fmt.Errorf("policy-enforcement: %q is not known; give default, always or never", c.Enforcement)
	}
	if _, err := k8s.ParseIngressPods(strings.Join(c.ingressPods, ",")); err != nil {
		return err
	}
	if _, err := settings.ParseDenyResponse(c.DenyResponse); err != nil {
		return fmt.Errorf("deny-response: %w", err)
	}
	if err := c.validateEncryptionMode(); err != nil {
		return err
	}
	if err := c.validateHost(); err != nil {
		return err
	}
	if c.MTU != 0 && (c.MTU < 576 || c.MTU > 65535 || c.IPv6Pool != "" && c.MTU < 1280) {
		return fmt.Errorf("mtu: %d is outside 576 to 65535 (IPv6 needs at least 1280, RFC 8200 section 5)", c.MTU)
	}
	if c.Parallel < 1 {
		return fmt.Errorf("regenerations-in-parallel: %d is less than 1", c.Parallel)
	}
	if c.Requests < 1 {
		return fmt.Errorf("requests-in-parallel: %d is less than 1", c.Requests)
	}
	if c.LeaseExpiry < time.Second {
		return fmt.Errorf("lease-expiry: %s is shorter than a second", c.LeaseExpiry)
	}
	if c.CNIWait < time.Second || c.CNIWait > 10*time.Minute {
		return fmt.Errorf("cni-wait: %s is outside 1s to 10m", c.CNIWait)
	}
	if !namespaceName.MatchString(c.PodNamespace) {
		return fmt.Errorf("default-pod-namespace: %q is not a valid name of a namespace; use at most 63 small letters, digits and '-'", c.PodNamespace)
	}
	for name, d := range map[string]time.Duration{"policy-check": c.PolicyCheck, "node-check": c.NodeCheck} {
		if d < 100*time.Millisecond {
			return fmt.Errorf("%s: %s is shorter than 100ms", name, d)
		}
	}
	if c.udpIdle < time.Minute || c.udpIdle > 24*time.Hour {
		return fmt.Errorf("udp-idle-timeout: %s is outside 1m to 24h", c.udpIdle)
	}
	if c.EventBytes < 4096 || c.EventBytes&(c.EventBytes-1) != 0 {
		return fmt.Errorf("event-buffer: %d is not a power of two of at least 4096", c.EventBytes)
	}
	if c.FlowBuffer < 1024 || c.FlowBuffer > 1<<20 {
		return fmt.Errorf("flow-buffer: %d is outside 1024 to %d", c.FlowBuffer, 1<<20)
	}
	if least := min(cmp.Or(c.CTEntries, c.PolicyEntries), c.PolicyEntries, c.IPCacheEntries); least < 16 {
		return fmt.Errorf("conntrack-entries, policy-entries, ipcache-entries: %d is too few; give at least 16", least)
	}
	if c.BackendEntries < 16 || c.BackendEntries > 1<<24 {
		return fmt.Errorf("backend-entries: %d is outside 16 to %d", c.BackendEntries, 1<<24)
	}
	if c.PolicyEntries > policymap.MaxEntries {
		return fmt.Errorf("policy-entries: %d is more than the %d that a policy map can hold", c.PolicyEntries, policymap.MaxEntries)
	}
	if c.RouteTable < 1 {
		return fmt.Errorf("route-table: %d is not a table; 254 is main", c.RouteTable)
	}
	return errors.Join(c.validateMetrics(), c.validatePools(), c.validateCluster(), c.validateStore(), c.validateLabels(), c.proxy.validate(), c.validateKubernetes(), c.Observer.validate(c.SocketPath), c.history.validate())
}

func (c *Config) openLog() error {
	var modules []string
	for _, m := range (&Config{}).modules(bpf.Root{}, "") {
		modules = append(modules, m.ID)
	}
	c.log = logging.New(modules...)
	if err := c.log.SetLevels(c.LogLevel); err != nil {
		return fmt.Errorf("log-level: %w", err)
	}
	if c.LogFormat != "text" && c.LogFormat != "json" {
		return fmt.Errorf("log-format: %q is not known; give text or json", c.LogFormat)
	}
	return nil
}

func (c *Config) validateMetrics() error {
	switch err := metrics.CheckContext(c.FlowMetricsContext); {
	case err != nil:
		return fmt.Errorf("flow-metrics-context: %w", err)
	case c.MetricsCompat != "" && c.MetricsCompat != "cilium":
		return fmt.Errorf("metrics-compat: %q is not known; give cilium or nothing", c.MetricsCompat)
	case c.MetricsCompat != "" && c.MetricsAddr == "" && c.FlowMetricsAddr == "":
		return errors.New("metrics-compat needs an address; set prometheus-serve-addr or flow-metrics-addr")
	}
	return errors.Join(parseListen(&c.metrics, "prometheus-serve-addr", c.MetricsAddr, 9962), parseListen(&c.flowsAt, "flow-metrics-addr", c.FlowMetricsAddr, 9965))
}

// parseListen reads IP:PORT, a port on 127.0.0.1, or nothing.
func parseListen(to *netip.AddrPort, setting, text string, usual int) error {
	if port, err := strconv.ParseUint(text, 10, 16); err == nil {
		*to = netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), uint16(port))
	} else {
		*to, _ = netip.ParseAddrPort(text)
	}
	if text != "" && to.Port() == 0 {
		return fmt.Errorf("%s: %q is neither a port, such as %d, nor IP:PORT, such as 192.0.2.1:%[3]d or, for all addresses, [::]:%[3]d", setting, text, usual)
	}
	return nil
}

func (c *Config) validatePools() (err error) {
	if c.chained.On {
		return nil
	}
	if c.kubernetes.fromCluster() && c.kubernetes.prefixes == nil {
		return nil // see usePrefixes
	}
	if c.IPv4Pool == "" && c.IPv6Pool == "" {
		return errors.New("ipv4-pool and ipv6-pool are both empty; give at least one prefix")
	}
	if c.pool.v4, c.pool.gw4, err = pool("ipv4", c.IPv4Pool, c.IPv4Gateway, netip.Addr.Is4); err != nil {
		return err
	}
	c.pool.v6, c.pool.gw6, err = pool("ipv6", c.IPv6Pool, c.IPv6Gateway, netip.Addr.Is6)
	return err
}

func (c *Config) validateLabels() (err error) {
	c.identity = labels.DefaultFilter()
	if len(c.LabelFilter) > 0 {
		if c.identity, err = labels.ParseFilter(c.LabelFilter); err != nil {
			return fmt.Errorf("labels: %w", err)
		}
	}
	return nil
}

// pool parses one family's prefix and gateway.
func pool(family, prefix, gateway string, is func(netip.Addr) bool) (netip.Prefix, netip.Addr, error) {
	if prefix == "" {
		if gateway != "" {
			return netip.Prefix{}, netip.Addr{}, fmt.Errorf("%s-gateway: is set without %s-pool; set the pool too, or remove the gateway", family, family)
		}
		return netip.Prefix{}, netip.Addr{}, nil
	}
	p, err := netip.ParsePrefix(prefix)
	if err != nil || !is(p.Addr()) {
		return p, netip.Addr{}, fmt.Errorf("%s-pool: %q is not a prefix of that family, such as 10.244.0.0/24 or fd00:244::/112", family, prefix)
	}
	if p != p.Masked() {
		return p, netip.Addr{}, fmt.Errorf("%s-pool: %q has bits set after the prefix length; write %s", family, prefix, p.Masked())
	}
	gw := workload.DefaultGateway(p)
	if gateway != "" {
		if gw, err = netip.ParseAddr(gateway); err != nil || !p.Contains(gw) {
			return p, gw, fmt.Errorf("%s-gateway: %q is not an address in %s", family, gateway, p)
		}
	}
	return p, gw, nil
}

// lockState makes sure that only root can change the agent's directories, and locks the
// state directory. If another agent holds the lock, the error names it.
func (c *Config) lockState() (*atomicfile.Lock, error) {
	for _, dir := range []string{c.RunDir, c.StateDir, c.DataDir} {
		if err := atomicfile.Private(dir, 0o750); err != nil {
			return nil, fmt.Errorf("directory of the agent's state: %w", err)
		}
	}
	return atomicfile.LockFile(filepath.Join(c.StateDir, "lock"), "state directory "+c.StateDir, "--state-dir")
}

// lockRoot takes the lock of the bpffs root.
func lockRoot(path string) (*atomicfile.Lock, error) {
	return atomicfile.LockDir(path, "bpffs root "+path, "--bpf-root")
}
