package cell

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"net/netip"
	"path/filepath"
	"slices"

	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/api"
	"github.com/weirnet/weir/pkg/chained/adopt"
	"github.com/weirnet/weir/pkg/chained/connections"
	"github.com/weirnet/weir/pkg/chained/impact"
	"github.com/weirnet/weir/pkg/conditions"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/egress/router"
	"github.com/weirnet/weir/pkg/encryption"
	"github.com/weirnet/weir/pkg/endpoint"
	endpointapi "github.com/weirnet/weir/pkg/endpoint/api"
	"github.com/weirnet/weir/pkg/endpoint/creator"
	"github.com/weirnet/weir/pkg/endpoint/id"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/flow/parser"
	"github.com/weirnet/weir/pkg/flow/ring"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/history/opendenials"
	"github.com/weirnet/weir/pkg/hostpolicy"
	"github.com/weirnet/weir/pkg/identity/cache"
	"github.com/weirnet/weir/pkg/ipam"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/node"
	"github.com/weirnet/weir/pkg/node/cluster"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
	"github.com/weirnet/weir/pkg/policy/repository"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy"
	"github.com/weirnet/weir/pkg/proxy/fqdn"
	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/pkg/service"
	"github.com/weirnet/weir/pkg/service/announce"
	"github.com/weirnet/weir/pkg/service/loadbalancer"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/filesource"
	"github.com/weirnet/weir/pkg/source/ingest"
	"github.com/weirnet/weir/pkg/util/settings"
	"github.com/weirnet/weir/pkg/util/startup"
	"github.com/weirnet/weir/pkg/version"
	"github.com/weirnet/weir/pkg/why"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// handlers joins both sets of operations.
type handlers struct {
	*api.Handlers
	*endpointapi.EndpointAPI
}

type asked struct {
	cell.In
	Start       *startup.Start
	Warnings    *health.Registry
	Conditions  *conditions.Conditions
	Tables      *tables.Tables
	Policies    *repository.Repository
	Identities  *cache.Cache
	Addresses   *ipcache.IPCache
	Names       *fqdn.Manager
	Leases      *ipam.PodLeases
	Source      *filesource.Source
	Pipeline    *ingest.Pipeline
	Endpoints   *endpointmanager.Manager
	Attachments *creator.Attachments
	Balancer    *service.Balancer
	Clients     *service.Clients
	Announcer   *announce.Announcer
	Speaker     *announce.Speaker
	Counters    *endpointmanager.Counters
	Maps        *pinned.Maps
	Flows       *ring.Ring
	Parser      *parser.Parser
	Cluster     *cluster.Cluster
	Prober      *cluster.Prober
	Settings    *settings.Settings
	Node        *node.Node
	Host        *hostpolicy.Enforcer
	Encryption  *encryption.Manager
	Gateways    *router.Router // nil: the egress gateway is off

	Masquerading *connections.MasqueradeWatcher `optional:"true"` // only in chained mode
	OwnDrops     *impact.OwnDrops               `optional:"true"` // likewise
}

func (c Config) newExplainer(m asked) why.Explainer {
	pods := why.Pods{Tables: m.Tables, Node: c.NodeName, Own: m.Node.Addresses}
	x := why.Explainer{Policies: m.Policies, Endpoints: m.Endpoints, Addresses: m.Addresses, Names: m.Names, Pods: pods, Sources: sources{m.Source, m.Pipeline}, Host: m.Host, Encryption: m.Encryption.Between, NamesFull: m.namesFull, LookedUp: m.Parser.LookedUp}
	x.WatchedNames = m.Parser.NamesOf
	if m.Gateways != nil {
		x.Gateways = m.Gateways
	}
	return x
}

func (c Config) newOpenPods(endpoints *endpointmanager.Manager, policies *repository.Repository, rows *tables.Tables) why.OpenPods {
	return why.OpenPods{Rows: endpoints.Rows, Policies: policies.Policies, Tables: rows, Mode: c.Mode, Chained: c.Chained}
}

func (m asked) namesFull() bool {
	return slices.ContainsFunc(m.Warnings.List(), func(w health.Warning) bool { return w.Code == proxy.CodeProblem && w.Subject == string(wire.NamesFull) })
}

func (m asked) handsOver(at workload.Frontend) (direct, oneLink bool) {
	services, _ := m.Balancer.List()
	for _, s := range services {
		direct = direct || slices.ContainsFunc(s.Frontends, func(f loadbalancer.Frontend) bool { return f.Frontend == at && f.Outside != nil && f.Outside.Direct })
	}
	return direct, !slices.ContainsFunc(m.Cluster.Nodes(), func(n cluster.Node) bool {
		return slices.ContainsFunc(n.Paths, func(p cluster.Path) bool { return p.OfPods() && p.State != cluster.Direct })
	})
}

// peerPodAt names the pod of another cluster that has an address. The copies of EndpointSlices do not.
func (m asked) peerPodAt(addr netip.Addr) string {
	if pod := node.PodOf(m.Tables, m.Addresses.Lookup(addr)); pod != nil && mesh.PeerOf(pod.Name) != "" {
		return pod.Key()
	}
	return ""
}

func (c Config) newHandlers(m asked, explainer why.Explainer, denials *opendenials.Tracker, open why.OpenPods) handlers {
	pods, predicting := explainer.Pods, explainer
	predicting.SourceStates = m.Source.Sources
	predicting.Frontends = &why.Frontends{Full: c.NodePorts, KubeProxy: c.besideKubeProxy(), Chained: c.Chained.On, HandsOver: m.handsOver, KnowsClients: m.Clients.Known,
		Balances: func(f workload.Frontend) bool { _, ok := m.Balancer.BackendsOf(f); return ok }}
	shown := &endpointapi.Endpoints{Manager: m.Endpoints, Attachments: m.Attachments, Words: m.Maps.Config, Counted: m.Counters, Rule: m.Policies.Rule}
	leases := api.Leases{PodLeases: m.Leases, AwaitPod: c.podWaiter(m)}
	var disruptions func(context.Context) ([]gen.Disruption, error)
	if c.Chained.On { // an ADD takes no lease
		shown.AwaitPod, shown.FixedAudit = leases.AwaitPod, true
		leases.AwaitPod = func(context.Context, gen.PodRef) error { return adopt.NotChained() }
		disruptions = impact.Reporter{Maps: m.Maps, Explainer: explainer, Masquerading: m.Masquerading, Frontends: m.Balancer, OwnDrops: m.OwnDrops}.Disruptions
	}
	state := func() api.State {
		s := m.state()
		s.Notes = c.notes(s.Endpoints, open.List(), m.Cluster.BypassObstacle())
		s.OpenDenials = denials.Count()
		return s
	}
	endpoints := endpointapi.NewEndpointAPI(shown, shown, shown)
	endpoints.Absent = pods.Absent
	return handlers{
		api.NewHandlers(api.Sources{
			Status:     api.Agent{State: state, Settings: c.Settings, MTU: m.Cluster.MTU, RouteMTU: m.Cluster.RouteMTU, Pools: m.Leases.Pools, Uses: func() ([]pinned.Use, error) { return m.Maps.Uses(c.Root) }},
			Identities: api.Identities{Cache: m.Identities},
			Policies:   &api.Policies{Repository: m.Policies, Endpoints: m.Endpoints, IPCache: m.Addresses},
			Editor:     editor{m.Source, m.Endpoints},
			Keeper:     sources{m.Source, m.Pipeline},
			IPs:        api.Addresses{IPCache: m.Addresses, Identities: m.Identities},
			Services:   m.Balancer.List,
			Withheld:   m.Announcer.Explainer(),
			PeerPod:    m.peerPodAt,
			Speaker:    m.Speaker,
			IPAM:       leases,
			Names:      m.Names.View,
			CleanNames: m.Names.Clean,
			Explainer:  predicting,
			Events:     events{m.Flows, m.Endpoints},
			Flows:      m.Flows,
			Nodes:      m.Cluster.Nodes,
			Probes:     m.Prober.Probes,
			Log:        c.Log,
			Settings:   m.Settings,
			Absent:     pods.Absent,
			Encryption: m.Encryption,
			Egress:     m.egressSource(),

			Disruptions: disruptions,
		}, version.String()),
		endpoints,
	}
}

// state collects the present state of the agent.
func (m asked) state() api.State {
	m.Conditions.Look()
	return api.State{Started: m.Start.Begun(), Doing: m.Start.Doing(), Warnings: m.Warnings.List(), Endpoints: m.Endpoints.Rows()}
}

// notes say how the node enforces. That is the administrator's choice, so they are no warnings.
func (c Config) notes(rows []*endpoint.Row, open []pernamespace.Exposure, bypassObstacle string) (notes []gen.Component) {
	if c.Chained.On {
		notes = append(notes, impact.Note(rows, c.Mode, open))
	}
	notes = append(notes, why.OpenNotes(open)...)
	if c.Mode == policytypes.ModeNever {
		notes = append(notes, gen.Component{
			Name:    "policy-enforcement",
			State:   gen.StateOk,
			Message: "never, so this node ignores the policies",
			Next:    "the value default enforces them",
		})
	}
	if bypassObstacle != "" {
		notes = append(notes, gen.Component{
			Name:    "host-routing",
			State:   gen.StateOk,
			Message: "traffic between pods passes the node's firewall, because " + bypassObstacle,
			Next:    "it takes a faster way while no rule could drop it; see https://weirnet.github.io/weir/cluster/#host-routing",
		})
	}
	return notes
}

type looked struct {
	cell.In
	Proxy     *proxy.Manager
	Log       *slog.Logger
	Warnings  *health.Registry
	Policies  *repository.Repository
	Addresses *ipcache.IPCache
	Endpoints *endpointmanager.Manager
	Maps      *pinned.Maps
	Tables    *tables.Tables
	Leases    *ipam.PodLeases
	Balancer  *service.Balancer
	Clients   *service.Clients
	Cluster   *cluster.Cluster
	Host      *hostpolicy.Enforcer
	Mirror    *k8s.Mirror // nil without an API server
}

func (c Config) sharedServices(m looked) (out []loadbalancer.Service) {
	if c.besideKubeProxy() || len(m.Cluster.Nodes()) > 1 {
		out, _ = m.Balancer.ListExposed()
	}
	return out
}

func (c Config) besideKubeProxy() bool { return c.Kubernetes && !c.NodePorts }

func (m looked) hostPolicy() *policy.SelectorPolicy {
	if view, err := m.Host.View(); err == nil && !view.Audit { // the enforcer reports a failure
		return view.Policy
	}
	return nil
}

func (c Config) newConditions(m looked) *conditions.Conditions {
	var hasOldPods func() bool
	if m.Mirror != nil {
		hasOldPods = m.Mirror.IsAway
	}
	var pods iter.Seq[*workload.Pod]
	if c.Kubernetes && !c.Chained.On { // adoption has its own warning
		pods = podsOn(m.Tables, c.NodeName)
	}
	dirs := []string{c.RunDir + "/", c.DataDir} // the slash follows a symbolic link
	if filepath.Dir(c.StateDir) != c.RunDir {   // else it is searched with that one
		dirs = append(dirs, c.StateDir)
	}
	var pools []netip.Prefix
	for _, p := range m.Leases.Pools() {
		pools = append(pools, p.V4, p.V6)
	}
	return &conditions.Conditions{
		Log: m.Log, Warnings: m.Warnings, Mode: c.Mode, Endpoints: m.Endpoints, Policies: m.Policies, Addresses: m.Addresses, Maps: m.Maps,
		SourceDir: c.SourceDir, StateDirs: dirs, KubeletPods: pods, Pools: pools, Exhausted: m.Leases.Exhausted, AuditIsMeant: c.Chained.On,
		SharedServices: func() []loadbalancer.Service { return c.sharedServices(m) }, HostPolicy: m.hostPolicy, KubeProxy: c.besideKubeProxy(),
		KnowsClients: m.Clients.Known, HasOldPods: hasOldPods,
	}
}

// podsOn returns the Pod objects of a node, for one reader at a time. It searches the table only after a change.
func podsOn(rows *tables.Tables, node string) iter.Seq[*workload.Pod] {
	var pods []*workload.Pod
	var revision uint64
	return func(yield func(*workload.Pod) bool) {
		if txn := rows.DB.ReadTxn(); rows.Pods.Revision(txn) != revision {
			pods, revision = nil, rows.Pods.Revision(txn)
			for p := range rows.Pods.All(txn) {
				if p.Node == node {
					pods = append(pods, p)
				}
			}
		}
		slices.Values(pods)(yield)
	}
}

func lookOut(ctx context.Context, c *conditions.Conditions) error { return c.Run(ctx) }

// events are the history of flows (pkg/api eventSource).
type events struct {
	*ring.Ring
	endpoints *endpointmanager.Manager
}

// HasEndpoint reports whether a reference names an endpoint of this node.
func (e events) HasEndpoint(ref id.Ref) bool {
	_, err := e.endpoints.Lookup(ref)
	return !errors.Is(err, endpointmanager.ErrNotFound) // a reference to several endpoints counts too
}

// sources are the folders that objects are read from (pkg/api sourceKeeper), and the objects in force (why.Sources).
type sources struct {
	*filesource.Source
	*ingest.Pipeline
}

// Accept takes the present content of a held folder as intended.
func (s sources) Accept(folder string) (source.Folder, error) {
	f, err := s.Source.Accept(folder)
	switch {
	case errors.Is(err, filesource.ErrNoSource):
		return f, v1.NewError(v1.CodeNotFound, err, "weir source list shows the folders that the agent reads")
	case err != nil:
		return f, fmt.Errorf("accepting %s: %w", folder, err)
	}
	return f, nil
}
