package flow

import (
	"errors"
	"math"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh"
)

// peerTest is a compiled condition on one end.
type peerTest = func(*Peer) bool

// addPeerFields adds each condition on an end three times: for the source, for the
// destination, and for either of them.
func addPeerFields(all map[string]field) {
	for name, parse := range map[string]func(string) (peerTest, error){
		"ip": address, "port": port, "identity": identityNumber, "label": peerLabels, "fqdn": dnsName, "workload": workload,
		"pod":       namePrefix(func(p *Peer) string { return p.Pod }),
		"service":   namePrefix(func(p *Peer) string { return p.Service }),
		"namespace": equal(func(p *Peer) string { return p.Namespace() }),
		"cluster_name": equal(func(p *Peer) string {
			cluster, _ := p.Labels.Get(labels.SourceK8s, labels.KeyCluster)
			return cluster
		}),
	} {
		at := func(source, destination bool) field {
			return func(v string) (test, error) {
				t, err := parse(v)
				return func(f *Flow) bool { return source && t(&f.Source) || destination && t(&f.Destination) }, err
			}
		}
		all["source_"+name], all["destination_"+name], all[name] = at(true, false), at(false, true), at(true, true)
	}
}

func equal(text func(*Peer) string) func(string) (peerTest, error) {
	return func(v string) (peerTest, error) {
		return func(p *Peer) bool { return v != "" && text(p) == v }, nil
	}
}

// namePrefix takes NAMESPACE/PREFIX. Without a slash the namespace is "default"; an empty
// namespace is any. A final @CLUSTER admits only the pods of that peer.
func namePrefix(text func(*Peer) string) func(string) (peerTest, error) {
	return func(v string) (peerTest, error) {
		namespace, prefix, both := strings.Cut(v, "/")
		if v == "" {
			return nil, errors.New("give NAMESPACE/NAME, or the beginning of it")
		} else if !both {
			namespace, prefix = "default", v
		}
		prefix, peer, _ := strings.Cut(prefix, "@")
		return func(p *Peer) bool {
			in, name, named := strings.Cut(text(p), "/")
			return named && (namespace == "" || in == namespace) && strings.HasPrefix(name, prefix) && (peer == "" || mesh.PeerOf(name) == peer)
		}, nil
	}
}

func address(v string) (peerTest, error) {
	if a, err := netip.ParseAddr(v); err == nil {
		return func(p *Peer) bool { return p.Addr == a }, nil
	}
	prefix, err := netip.ParsePrefix(v)
	if err != nil {
		return nil, errors.New("give an IP address or a CIDR")
	}
	return func(p *Peer) bool { return prefix.Contains(p.Addr) }, nil
}

func port(v string) (peerTest, error) {
	n, err := number(v, math.MaxUint16)
	return func(p *Peer) bool { return uint64(p.Port) == n }, err
}

func identityNumber(v string) (peerTest, error) {
	n, err := number(v, math.MaxUint32)
	return func(p *Peer) bool {
		return uint64(p.Identity) == n || n == uint64(identity.ReservedWorld) && p.Labels.HasWorld()
	}, err
}

func dnsName(v string) (peerTest, error) {
	re, err := regexp.Compile(Glob(strings.ToLower(strings.TrimSuffix(v, "."))))
	return func(p *Peer) bool { return slices.ContainsFunc(p.Names, re.MatchString) }, err
}

// workload takes NAME, KIND/NAME or KIND/.
func workload(v string) (peerTest, error) {
	kind, name, both := strings.Cut(v, "/")
	if !both {
		kind, name = "", v
	}
	return func(p *Peer) bool {
		k, n, has := strings.Cut(p.Workload, "/")
		return has && (kind == "" || strings.EqualFold(k, kind)) && (name == "" || n == name)
	}, nil
}

func peerLabels(v string) (peerTest, error) {
	s, err := selector(v)
	asksForWorld := strings.Contains(v, labels.NameWorld)
	return func(p *Peer) bool {
		if asksForWorld && p.Labels.HasWorld() { // with two families, an address has only world-ipv4 or world-ipv6
			return s.Matches(p.Labels.With(labels.Reserved(labels.NameWorld)))
		}
		return s.Matches(p.Labels)
	}, err
}

// requirement matches the first requirement of a selector. Its groups are: "!", source,
// key, operator and value of a comparison, operator and values of a set.
const requirement = `^\s*(!?)\s*(?:([\w-]+):)?([\w./-]+)(?:\s*(==?|!=)\s*([^\s,()=!]*)|\s+(in|notin)\s*\(([^()]*)\))?\s*(?:,|$)`

// selector takes a label selector of Kubernetes. The parser of Kubernetes cannot be used,
// because a key may have a source here, as in reserved:world.
func selector(v string) (labels.Selector, error) {
	syntax := regexp.MustCompile(requirement)
	var all []labels.Requirement
	for v != "" {
		m := syntax.FindStringSubmatch(v)
		if m == nil || m[1] != "" && m[4]+m[6] != "" {
			return labels.Selector{}, errors.New("give a label selector, such as app=web,tier in (a,b),!canary")
		}
		r := labels.Requirement{Source: m[2], Key: m[3], Values: strings.Split(strings.ReplaceAll(m[5]+m[7], " ", ""), ",")}
		switch m[1] + m[4] + m[6] {
		case "":
			r.Operator = labels.Exists
		case "!":
			r.Operator = labels.DoesNotExist
		case "!=", "notin":
			r.Operator = labels.NotIn
		}
		all, v = append(all, r), v[len(m[0]):]
	}
	return labels.NewSelector(all...), nil
}
