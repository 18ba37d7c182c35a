package mesh

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/util/spell"
	"github.com/weirnet/weir/pkg/workload"
)

// BrokenServices describes the shared Services of two joined clusters that admit a client in its own cluster, but not in the other.
func BrokenServices(a, b JoinSide) (texts []string, _ error) {
	_, joined, err := sketches(a, b)
	if err != nil {
		return nil, err
	}

	denied, err := deniedClients(joined)
	for _, c := range denied {
		c.From = slices.DeleteFunc(slices.Clone(c.From), isMadeUp)
		if len(c.From) > 0 {
			texts = append(texts, brokenService(c).Text+"; see https://weirnet.github.io/weir/mesh/#allow-the-clients")
		}
	}
	return texts, err
}

// isMadeUp reports whether only the simulation has a client. No rule for real addresses would end a warning about it.
func isMadeUp(client string) bool {
	name, _ := target.CutCluster(client)
	return name == simulate.NodeName || strings.HasPrefix(name, "entity:")
}

// deniedClients compares each Service's own backends with those of the other cluster. All backends together
// would hide a denial if an HTTP rule limits the own ones, because both verdicts are then "partly allow".
func deniedClients(joined simulate.Sketch) (denied []simulate.Change, _ error) {
	if len(joined.Peers[0].Sharing) == 0 {
		return nil, nil
	}

	own, err := (&folder.Folder{Path: "the own backends", Sketch: withoutSharing(joined)}).Cluster()
	if err != nil {
		return nil, err
	}

	for i := range joined.Peers {
		remote, err := (&folder.Folder{Path: "the peer's backends", Sketch: afterFailover(joined, i)}).Cluster()
		if err != nil {
			return nil, err
		}
		d, err := simulate.Diff(own, remote, simulate.Query{})
		if err != nil {
			return nil, err
		}

		for _, c := range d.Changes {
			if c.Risk == simulate.Closed && c.New.Verdict != "no backends" {
				denied = append(denied, c)
			}
		}
	}
	return denied, nil
}

func withoutSharing(s simulate.Sketch) simulate.Sketch {
	s.Peers = slices.Clone(s.Peers)
	for i := range s.Peers {
		s.Peers[i].Sharing = nil
	}
	return s
}

// afterFailover leaves the shared Services of one cluster only the backends of the other one.
func afterFailover(s simulate.Sketch, cluster int) simulate.Sketch {
	s.Peers = slices.Clone(s.Peers)
	clients, servers := &s.Peers[cluster], s.Peers[1-cluster]

	clients.Services = maps.Clone(clients.Services)
	for key, service := range clients.Services {
		if clients.Sharing[key].Global && servers.Sharing[key].Shared {
			empty := *service
			empty.Selector, empty.Slices = nil, nil
			clients.Services[key] = &empty
		}
	}

	// The other direction has a comparison of its own.
	clients.Sharing = maps.Clone(clients.Sharing)
	for key, sharing := range clients.Sharing {
		clients.Sharing[key] = simulate.Sharing{Global: sharing.Global}
	}
	return s
}

// dropCopies removes the backends that the operator has copied from a peer, whose own sketch has them.
func dropCopies(s *simulate.Sketch, peer string) {
	for _, service := range s.Services {
		service.Slices = slices.DeleteFunc(service.Slices, func(slice *workload.EndpointSlice) bool { return slice.Peer == peer })
	}
}

// brokenService describes a Service whose new backends deny a client.
func brokenService(c simulate.Change) JoinChange {
	gained := slices.DeleteFunc(slices.Clone(c.New.Rules), func(rule string) bool { return slices.Contains(c.Old.Rules, rule) })
	text := fmt.Sprintf("connections of %s to %s fail whenever they go to the other cluster's backends", spell.FirstFew(c.From, 3), spell.FirstFew(c.To, 3))
	if len(gained) > 0 {
		text += ", by " + strings.Join(gained, " and ")
	}
	return JoinChange{Text: spell.Printable(text)}
}

// changedSharedServices names the Services that gain backends.
func changedSharedServices(d simulate.Difference) []string {
	var names []string
	for _, r := range d.Routes {
		if name, isService := strings.CutPrefix(r.Name, target.ServicePrefix); isService {
			name, _, _ = strings.Cut(name, ":")
			names = append(names, name)
		}
	}
	if names == nil {
		return nil
	}
	return []string{spell.Printable("these global Services get the other cluster's backends: " + spell.FirstFew(slices.Compact(names), 10))}
}
