package testfile

import (
	"net/netip"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/workload"
)

// Ask puts a question to a cluster; see target.Ask.
func Ask(c *simulate.Cluster, q target.Question) (target.Result, error) {
	return cluster{Cluster: c}.askByNames(q)
}

// askByNames also takes the names of workloads that have several pods.
func (c cluster) askByNames(q target.Question) (target.Result, error) {
	q.To = c.behindDNSName(q.To)
	from, to := replicatedWorkload(c.Cluster, q.From), replicatedWorkload(c.Cluster, q.To)
	if from != nil || to != nil {
		return c.askWorkloads(q, from, to)
	}
	return c.ask(q)
}

// behindDNSName returns the pod or the Service to which a DNS name of the cluster leads. Other names stay as they are.
func (c cluster) behindDNSName(name string) string {
	inside := workload.ParseServiceName(name)
	if !inside.Among(c.Catalog().Services).LeadsToPods() {
		return name
	}

	pod := inside.Namespace + "/" + inside.Pod
	if _, isKnown := c.Ends(pod); isKnown {
		return pod
	}
	return target.ServicePrefix + inside.Key()
}

// ask adds the frontends of Services and the egress gateways to the answers of target.Ask.
func (c cluster) ask(q target.Question) (target.Result, error) {
	result, err := target.Ask(c, q)
	c.doubtNodeOfHostPods(result.Answers)
	if _, notCIDR := netip.ParsePrefix(q.To); err == nil && notCIDR != nil && q.To != target.World && !target.HasBackends(q.To) {
		result = c.atBackends(result)
	}

	c.followFrontends(result.Answers, c.serviceOf(q))
	for i, a := range result.Answers {
		if a.Explanation.Verdict == types.Allow {
			result.Answers[i].Gateway = c.Gateway(c.endOf(a.From), c.endOf(a.To))
		}
	}
	return result, err
}

// doubtNodeOfHostPods marks the connections with a pod of the host network that pass only within one node,
// unless the input says where both ends run.
func (c cluster) doubtNodeOfHostPods(answers []target.Answer) {
	for i := range answers {
		a := &answers[i]
		q := a.Explanation.Question
		end, hostPod := &q.From, a.From
		if hostPod.Network == "" {
			end, hostPod = &q.To, a.To
		}

		if hostPod.Network == "" || end.Identity != identity.ReservedHost {
			continue
		}
		if c.endOf(a.From).Node != "" && c.endOf(a.To).Node != "" {
			continue
		}

		end.Identity, q.Policies = identity.ReservedRemoteNode, nil
		if a.Explanation.Verdict == types.Allow && explain.Explain(c.Index, q).Verdict == types.Deny {
			a.Doubt = "this holds only if both pods run on one node; on another, " + hostPod.Name + " counts as remote-node, which is denied"
		}
	}
}

// cluster implements target.Cluster.
type cluster struct {
	*simulate.Cluster
	destination     string   // a workload of which only some pods count; may be empty
	destinationPods []string // these
	withoutChanges  bool     // the explanations need not say what would reverse a verdict
}

func (c cluster) Named(name string) ([]target.End, error) {
	var err error
	found := c.Resolve(name)
	if len(c.destinationPods) > 0 && name == c.destination {
		found, err = endsOfPods(c.Cluster, c.destinationPods)
	} else if found == nil {
		found, err = ends(c.Cluster, name)
	}
	out := make([]target.End, len(found))
	for i, e := range found {
		out[i] = target.End{Peer: explain.Peer{Name: e.Name, Addr: e.Addr}, LookedUp: name, Ports: e.NamedPorts, Replicas: e.Replicas}
		if e.HostPod != "" {
			out[i].Name, out[i].Network = e.HostPod, e.Name
		}
	}
	return out, err
}

func (c cluster) Pod(name string) ([]target.End, error) { return c.Named(name) }

func (c cluster) Host(name string) ([]target.End, error) {
	if _, known := c.Ends(name); !known && c.Resolve(name) == nil {
		return nil, nil
	}
	return c.Named(name)
}

func (c cluster) Split(within []netip.Prefix) ([]target.Region, []netip.Addr) {
	return c.GatewayRegions(within), c.Stated()
}

// endOf finds an end by its address. An entity has none of its own.
func (c cluster) endOf(e target.End) simulate.End {
	members, _ := c.Entity(e.Name)
	for _, member := range members {
		if member.Addr == e.Addr {
			return member
		}
	}
	return c.End(e.Addr)
}

func (c cluster) Question(from, to target.End) (*policy.Index, explain.Question) {
	end := func(e target.End) simulate.End {
		out := c.endOf(e)
		if e.Network != "" {
			out.HostPod = e.Name
		}
		return out
	}
	q := c.Cluster.Question(end(from), end(to))
	if c.withoutChanges {
		q.Policies = nil
	}
	if names := c.NamesOf(end(to), to.LookedUp); names != nil {
		q.To.Name, q.To.Names, q.To.Identity = to.Name, names, c.WithNames(end(to), names...).Identity
	}
	return c.Index, q
}
