package why

import (
	"cmp"
	"errors"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/pkg/egress/plan"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/target"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

// Sources has the objects of the agent's folders that are in no table.
type Sources interface {
	// Services returns the Services and Ingresses in force, by namespace/name.
	Services() (map[string]*workload.Service, map[string]*workload.Ingress)
	// OutsideAddrs returns the addresses of an outside host; none if it is unknown.
	OutsideAddrs(name string) ([]netip.Addr, error)
}

// String prints the side as people write it.
func (s Side) String() string {
	switch {
	case s.Many != "":
		return s.Many
	case s.Node != "":
		return NodePrefix + s.Node
	case s.Name != "":
		return workload.PodKey(s.Namespace, s.Name)
	case s.Endpoint != 0:
		return strconv.Itoa(int(s.Endpoint))
	}
	return s.Addr.String()
}

// explainMany judges a question of which a side stands for many ends.
func (x Explainer) explainMany(q Question) (target.Result, error) {
	asked := target.Question{From: q.From.String(), To: q.To.String(), Request: q.Request}
	switch {
	case q.Proto.IsICMP():
		asked.Port = q.Proto.String()
		if q.Proto == types.ProtoICMPv6 {
			asked.Family = target.IPv6
		}
		if q.PortName != "" { // each family has its own types
			kind, err := icmpType(q.PortName, q.Proto)
			if err != nil {
				return target.Result{}, err
			}
			asked.ICMPType, asked.Family = &kind, cmp.Or(asked.Family, target.IPv4)
		}
	case q.Port != 0 || q.PortName != "":
		if asked.Port = cmp.Or(q.PortName, strconv.Itoa(int(q.Port))); q.Proto != types.ProtoTCP {
			asked.Port += "/" + q.Proto.String()
		}
	}
	c := cluster{Explainer: x, sides: map[string]Side{asked.From: q.From, asked.To: q.To}}
	_, c.policies = x.Policies.Policies()
	r, err := target.Ask(c, asked)
	switch {
	case errors.Is(err, target.ErrNoBackends):
		err = v1.NewError(v1.CodeNotFound, err, "")
	case err != nil && v1.CodeOf(err) == "":
		err = v1.NewError(v1.CodeInvalid, err, "")
	case err == nil && !r.Many(): // the API has one explanation, so a host's families are its parts
		e := r.Answers[0].Explanation
		r.From, r.To = e.From.Name, e.To.Name+" "+explain.PortText(e.Proto, e.Port)
	}
	return r, err
}

// cluster implements target.Cluster for one question.
type cluster struct {
	Explainer
	sides    map[string]Side // of the question, by name
	policies []*policytypes.Policy
}

func (c cluster) Catalog() target.Catalog {
	out := target.Catalog{HasCopies: true}
	out.Services, out.Ingresses = c.Sources.Services()
	for p := range c.Pods.Tables.Pods.All(c.Pods.Tables.DB.ReadTxn()) {
		if !p.Ended() {
			out.AddPod(p.Namespace, target.Pod{Name: p.Key(), Labels: p.Labels, Ports: p.NamedPorts})
		}
	}
	return out
}

func (c cluster) Translates(a target.Answer) bool { return c.translates(a) }

func (c cluster) Named(name string) ([]target.End, error) {
	if a, err := netip.ParseAddr(name); err == nil {
		ends, err := c.at(Side{}, a)
		if _, asked := c.sides[name]; asked && err == nil { // otherwise it may stand for a region
			ends[0] = c.withNames(ends[0])
		}
		return ends, err
	}
	if side := c.sides[name]; side.Many == "" {
		return c.ends(side)
	}
	if pods, _ := c.podsOf(c.sides[name]); pods != nil { // explainWorkloads has reported an error
		return c.replicas(pods)
	}
	ends, err := c.Host(name)
	if err == nil && len(ends) == 0 && strings.Contains(name, ".") {
		next := cmp.Or(c.limitOfNames(), "let the source look the name up, or give an address; weir fqdn cache lists the names that the proxy knows")
		err = v1.Errorf(v1.CodeNotFound, next, "no outside host is named %q, and the DNS proxy knows no address of this name", name)
	} else if err == nil && len(ends) == 0 {
		err = v1.Errorf(v1.CodeNotFound, "write a pod as NAMESPACE/NAME, or list the host in lab/outside.yaml of a source folder", "no outside host is named %q, nor is a running pod or workload", name)
	}
	return ends, err
}

func (c cluster) Pod(key string) ([]target.End, error) {
	namespace, name, _ := strings.Cut(key, "/")
	ends, err := c.ends(Side{Namespace: namespace, Name: name})
	if code := v1.CodeOf(err); code == v1.CodeNotFound || code == v1.CodeNotReady {
		return nil, nil
	}
	return ends, err
}

func (c cluster) Host(name string) ([]target.End, error) {
	addrs, err := c.Sources.OutsideAddrs(name)
	if err == nil && len(addrs) == 0 && strings.Contains(name, ".") {
		addrs, err = c.resolve(name)
	}
	if err != nil {
		return nil, err
	}
	ends, err := c.at(Side{}, addrs...)
	for i := range ends {
		if ends[i] = c.withNames(ends[i]); !hasOwnNetwork(ends[i]) {
			ends[i].Name = name
		}
	}
	return ends, err
}

// ends returns an end for each address of a pod, a node or an endpoint.
func (c cluster) ends(s Side) ([]target.End, error) {
	first, err := c.end(s)
	if err != nil {
		return nil, err
	}
	var addrs []netip.Addr
	if e := c.Endpoints.ByID(first.Endpoint); e != nil {
		addrs = e.Row().Addrs()
	} else if p := c.findPod(s.Namespace, s.Name); p != nil {
		addrs = c.Pods.addrs(p)
	} else if s.Node != "" {
		addrs = c.Pods.nodeAddrs(s.Node)
	}
	if len(addrs) < 2 {
		return []target.End{first}, nil
	}
	return c.at(s, addrs...)
}

// at returns the end of a side at each of the addresses.
func (c cluster) at(s Side, addrs ...netip.Addr) (out []target.End, err error) {
	for _, a := range addrs {
		s.Addr = a.Unmap()
		e, err := c.end(s)
		if err != nil {
			return nil, err
		}
		out = append(out, e)
	}
	return out, nil
}

// Split uses the prefixes that the kernel has, so closed addresses get regions of their own.
func (c cluster) Split(within []netip.Prefix) (outside []target.Region, inside []netip.Addr) {
	var blocks []netip.Prefix
	taken := map[netip.Addr]bool{}
	for _, e := range c.Addresses.Dump() {
		who := c.labelsOf(e.Identity)
		ofCluster := !who.HasWorld() || who.HasReserved(labels.NameKubeAPIServer) || e.PrefixIdentity.IsForwarded()
		if e.Prefix.IsSingleIP() && e.Identity != identity.ReservedClosed && ofCluster {
			inside, taken[e.Prefix.Addr()] = append(inside, e.Prefix.Addr()), true
		} else {
			blocks = append(blocks, e.Prefix)
		}
	}
	if c.Gateways != nil {
		blocks = append(blocks, plan.Prefixes(c.gatewayPlan().Exits())...)
	}
	outside = target.Split(within, blocks, func(a netip.Addr) bool { return taken[a] })
	if slices.Equal(within, target.Everywhere()) { // the pod prefixes of other nodes are not part of the world
		outside = slices.DeleteFunc(outside, func(r target.Region) bool { return c.Addresses.Lookup(r.Addr).Identity.IsUnknownPod() })
	}
	return outside, inside
}

func (c cluster) Question(from, to target.End) (*policy.Index, explain.Question) {
	return c.indexWith(to), explain.Question{From: from.Peer, To: to.Peer, Policies: c.policies}
}
