package cmd

import (
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"strings"

	"github.com/weirnet/weir/pkg/api"
	apicell "github.com/weirnet/weir/pkg/api/cell"
	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/chained"
	datapathcell "github.com/weirnet/weir/pkg/datapath/cell"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	endpointcell "github.com/weirnet/weir/pkg/endpoint/cell"
	hubblecell "github.com/weirnet/weir/pkg/flow/cell"
	"github.com/weirnet/weir/pkg/health"
	denialscell "github.com/weirnet/weir/pkg/history/cell"
	hostcell "github.com/weirnet/weir/pkg/hostpolicy/cell"
	"github.com/weirnet/weir/pkg/ipam"
	metricscell "github.com/weirnet/weir/pkg/metrics/cell"
	nodecell "github.com/weirnet/weir/pkg/node/cell"
	"github.com/weirnet/weir/pkg/policy/budget"
	policycell "github.com/weirnet/weir/pkg/policy/cell"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	proxycell "github.com/weirnet/weir/pkg/proxy/cell"
	"github.com/weirnet/weir/pkg/service"
	servicecell "github.com/weirnet/weir/pkg/service/cell"
	sourcecell "github.com/weirnet/weir/pkg/source/cell"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/util/settings"
	"github.com/weirnet/weir/pkg/util/startup"
)

// modules lists the modules of an agent with this configuration. boot is the id of this
// boot.
func (c *Config) modules(root bpf.Root, boot string) []startup.Module {
	ipv4, ipv6 := c.pool.v4.IsValid() || c.chained.On, c.pool.v6.IsValid() || c.chained.On
	var dirs []string
	if c.SourceDir != "" {
		dirs = []string{c.SourceDir}
	}
	mode, _ := policytypes.ParseMode(c.Enforcement) // validated
	ingressPods := strings.Join(c.ingressPods, ",")
	return append([]startup.Module{
		{ID: "health", Does: "the warnings of this node", Provide: []any{health.New},
			Steps: []startup.Step{startup.Loop("checking the other software of the host", c.preflight().Watch, startup.Runtime)}},
		hubblecell.Config{
			Cluster: c.ClusterName, Node: c.NodeName, StateDir: c.StateDir, Flows: c.FlowBuffer, Exports: c.FlowExport, Tunnel: c.cluster.Tunnel.On,
			Chained: c.chained.On, HistoryDays: c.history.days, HistoryOTLP: c.history.otlp, DataDir: c.DataDir, Boot: boot,
			HoldsPods: c.chained.Mode == chained.Enforce, UDPIdle: c.udpIdle,
		}.Module(),
		denialscell.Config{Kubernetes: c.kubernetes.client, Events: c.history.events, Chained: c.chained}.Module(),
		denialscell.CopyConfig{On: c.history.copy && c.history.days > 0, Node: c.NodeName, Kubernetes: c.kubernetes.client}.Module(),
		{ID: "settings", Does: "the settings in force", Provide: []any{c.openSettings}, Steps: []startup.Step{c.followRouting()}},
		metricscell.Config{Addr: c.metrics, Flows: c.flowsAt, Context: c.FlowMetricsContext, Aliases: c.MetricsCompat != "", Kubernetes: c.kubernetes.client}.Module(),
		apicell.Config{
			Settings: api.Settings{
				NodeName: c.NodeName, ClusterName: c.ClusterName, Socket: c.SocketPath, ConfigFile: c.ConfigFile, IngressPods: ingressPods,
				RunDir: c.RunDir, StateDir: c.StateDir, CNIConfDir: c.CNIConfDir, BPF: c.BPFRoot, SourceDir: c.SourceDir, Mode: mode,
				Pool: ipam.DefaultPool, Gateway4: c.pool.gw4, Gateway6: c.pool.gw6, IPv4: ipv4, IPv6: ipv6,
				Chained: c.chained, Routing: c.routingInUse(),
			},
			Root: root, SocketGroup: c.SocketGroup, Parallel: c.Requests, DataDir: c.DataDir, Exclusive: c.CNIExclusive, Kubernetes: c.kubernetes.on(), Log: c.log,
			NodePorts: c.cluster.NodePorts,
			Conflist:  api.Conflist{Dir: c.CNIConfDir, Socket: c.SocketPath, RunDir: c.RunDir, Wait: c.CNIWait, Portmap: c.CNIPortmap},
		}.Module(),
		sourcecell.Config{
			Options: objects.Options{ClusterName: c.ClusterName, Labels: c.identity, NodeName: c.NodeName, NoRouting: !c.cluster.MultiNode, ExternalLast: c.cluster.Tunnel.On,
				Tunnels: c.chained.On, EgressGateway: c.egress.on, IngressPods: ingressPods,
				RequirePrefixes: c.kubernetes.fromCluster(), IgnorePrefixes: c.chained.On}, HostPolicyRefusal: c.hostPolicyRefusal,
			Dirs: dirs, DataDir: c.DataDir, StateDir: c.StateDir, Boot: boot, Kubernetes: c.kubernetes.client, PodPrefixes: c.kubernetes.prefixes,
			Leased: []netip.Prefix{c.pool.v4, c.pool.v6},
			Pool:   c.kubernetes.pool(), Announce: c.kubernetes.pool() != "" || c.store.kind == "crd" || c.keysInKubernetes(), Chained: c.chained, Mode: mode,
			PodsOf: c.podsOf(), Mesh: c.canJoinMesh(), HostPolicy: c.host.Mode.On(),
			Limits: budget.Limits{Lines: int(c.PolicyEntries), Prefixes: int(c.IPCacheEntries), ShareFrom: int(c.shareFrom)}, ClusterPods: c.cluster.PodCIDRs,
		}.Module(),
		c.node(boot).Module(),
		c.sharing().Module(),
		hubblecell.ObserverConfig{Socket: c.Observer.Socket, SocketGroup: c.SocketGroup, Addr: c.Observer.addr, Certificates: c.Observer.Certificates}.Module(),
		policycell.Config{
			StateDir: c.StateDir, DataDir: c.DataDir, Mode: mode, Pools: c.localPodPrefixes(),
			UnknownPods: c.cluster.MultiNode || c.chained.On || len(c.podCIDRs) > 0, Cluster: c.ClusterName, Forwarded: c.cluster.NodePorts || c.cluster.KubeProxy || c.chained.On,
			UnknownPeerPods: c.canJoinMesh(),
		}.Module(),
		c.withMemoryWatch(datapathcell.Config{Root: root, StateDir: c.StateDir, Clang: c.Clang, UDPIdle: c.udpIdle, Sizes: c.sizes, IPv4: ipv4, IPv6: ipv6, Chained: c.chained.On}.Module()),
		proxycell.Config{Process: c.proxyProcess(), DNS: c.proxy.dns, LogQuery: c.proxy.logQuery, MTU: c.foreignMTU()}.Module(),
		endpointcell.Config{
			StateDir: c.StateDir, DataDir: c.DataDir, Boot: boot, Parallel: c.Parallel, RouteTable: c.RouteTable, IPv4: ipv4, IPv6: ipv6,
			Labels: c.identity, Cluster: c.ClusterName, Namespace: c.PodNamespace, TCX: c.TCX, PurgeHost: c.host.Mode.Purger(root), Chained: c.chained,
		}.Module(),
		c.egressModule(),
		hostcell.Config{Settings: c.host, Root: root, StateDir: c.StateDir, Clang: c.Clang, UDPIdle: c.udpIdle, Forwarded: c.cluster.NodePorts, Restored: c.kubernetes.hostPolicy}.Module(),
		servicecell.Config{
			Pools:     c.cluster.Pools,
			Tunnel:    c.host.TunnelPort,
			Sockets:   service.Sockets{Gateways: [2]netip.Addr{c.pool.gw4, c.pool.gw6}, Enabled: c.SocketLB, Cgroup: c.CgroupRoot, Root: root, StateDir: c.StateDir, Clang: c.Clang},
			NodePorts: service.NodePortSettings{Enabled: c.cluster.NodePorts, Connections: c.sizes.CTEntries, BackendEntries: c.BackendEntries, Root: root, StateDir: c.StateDir, Clang: c.Clang, UDPIdle: c.udpIdle},
			Permit:    c.exposure.permit, HealthPort: c.balancerHealthPort(), Kubernetes: c.kubernetes.client,
			AnnounceTable: c.exposure.announceTable, EncryptionPort: c.host.EncryptionPort, EgressPort: c.host.EgressPort,
			IngressPods: ingressPods, SpeakerDir: c.speakerDir(),
		}.Module(),
	}, c.chainedModules(root)...)
}

func (c *Config) openSettings(log *slog.Logger) *settings.Settings {
	return settings.Open(c.DataDir, c.values, log)
}

// node is the configuration of the module that looks after the node itself.
func (c *Config) node(boot string) nodecell.Config {
	config := nodecell.Config{
		Name: c.NodeName, Cluster: c.ClusterName, Labels: c.identity, StateDir: c.StateDir, DataDir: c.DataDir, Boot: boot,
		IPv4: upkeep.Pool{Setting: "ipv4-pool", Prefix: c.pool.v4, Gateway: c.pool.gw4}, IPv6: upkeep.Pool{Setting: "ipv6-pool", Prefix: c.pool.v6, Gateway: c.pool.gw6},
		RouteTable: c.RouteTable, LeaseExpiry: c.LeaseExpiry, Check: c.NodeCheck, DatapathCheck: c.PolicyCheck, AllowOverlap: c.AllowPoolOverlap, AcceptForward: c.AcceptForward,
		Routing: c.cluster, RouterPods: c.routers, Probe: c.NodeProbe, Chained: c.chained.On, OpenKeyExchange: c.openKeyExchange,
	}
	if c.chained.On && c.store.kind == "crd" && c.kubernetes.client != nil {
		config.Boots = c.kubernetes.client.BootExchange(c.NodeName)
	}
	return config
}

// held holds what only one agent at a time may use.
type held struct {
	root  bpf.Root
	locks []io.Closer
}

// hold locks the state directory, the run directory and the root on the bpffs.
func (c *Config) hold() (h held, err error) {
	defer func() {
		if err != nil {
			h.release()
		}
	}()
	state, err := c.lockState()
	if err != nil {
		return h, err
	}
	h.locks = append(h.locks, state)
	run, err := api.HoldRunDir(c.RunDir)
	if err != nil {
		return h, err
	}
	h.locks = append(h.locks, run)
	if h.root, err = bpf.OpenRoot(c.BPFRoot); err != nil {
		return h, err
	}
	pins, err := lockRoot(h.root.Path)
	if err != nil {
		return h, err
	}
	h.locks = append(h.locks, pins)
	data, err := c.lockData()
	if err != nil {
		return h, err
	}
	h.locks = append(h.locks, data)
	return h, c.checkVersions()
}

func (h held) release() {
	for _, l := range h.locks {
		l.Close() // an error does not matter: the process ends, and the lock with it
	}
}

// bootID is the id of this boot. It is empty if it cannot be read; then records count
// whatever boot they are from.
func bootID(log *slog.Logger) string {
	boot, err := bpf.BootID()
	if err != nil {
		log.Warn("Cannot read the id of this boot, so records of an earlier boot may count", "error", err)
	}
	return boot
}

// prepare makes the process fit for loading programs.
func prepare() error {
	if err := bpf.GrowFDTable(); err != nil {
		return fmt.Errorf("growing the table of open files: %w", err)
	}
	return bpf.RemoveMemlock()
}
