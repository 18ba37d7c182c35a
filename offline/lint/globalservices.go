package lint

import (
	"fmt"
	"maps"
	"slices"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

// unevenServices finds the Services with backends in several clusters, of which only some admit a pod of this cluster.
func (l *linter) unevenServices(joined *simulate.Cluster) {
	ports := map[string][]string{} // by Service
	for _, s := range l.world.Mesh.Members() {
		for key := range s.Sharing {
			if service := s.Services[key]; service != nil && ports[key] == nil {
				for _, p := range service.Ports {
					ports[key] = append(ports[key], target.Port{Name: p.Name, Number: p.Port, Proto: p.Proto}.String())
				}
			}
		}
	}

	for _, key := range slices.Sorted(maps.Keys(ports)) {
		for _, port := range ports[key] {
			if l.unevenPort(joined, key, port) {
				break
			}
		}
	}
}

// backend is one pod for all of its cluster with the same identity.
type backend struct {
	simulate.End
	proto wtypes.Proto
	port  uint16
}

// meshBackends returns those to which the own cluster sends: through the global Service, or through the exports.
func (l *linter) meshBackends(joined *simulate.Cluster, key, port string) (out []backend) {
	mesh := l.world.Mesh
	for i, s := range mesh.Members() {
		suffix := ""
		if i > 0 {
			suffix = s.Cluster
		}
		viaGlobal := mesh.Sharing[key].Global && (i == 0 || s.Sharing[key].Shared)
		if (!viaGlobal && !s.Sharing[key].Exported) || (i > 0 && !mesh.Imports(s.Cluster)) {
			continue
		}

		resolved, _ := joined.Catalog().Resolve(target.ServicePrefix + target.InCluster(key, suffix) + ":" + port) // there may be none
		for _, b := range resolved.Backends {
			ends, _ := joined.Ends(b.Pod)
			if len(ends) == 0 || ends[0].Cluster != suffix {
				continue
			}
			if !slices.ContainsFunc(out, func(o backend) bool { return o.Identity == ends[0].Identity && o.port == b.Port }) {
				out = append(out, backend{End: ends[0], proto: b.Proto, port: b.Port})
			}
		}
	}
	return out
}

// unevenPort reports the first client that one cluster's backend admits and another's does not.
func (l *linter) unevenPort(joined *simulate.Cluster, key, port string) bool {
	backends := l.meshBackends(joined, key, port)
	if len(backends) == 0 || backends[0].Cluster == backends[len(backends)-1].Cluster {
		return false
	}

	for _, pod := range l.distinctPods() {
		ends, _ := joined.Ends(pod.Name)
		// A backend of a Service is rarely its client.
		if len(ends) == 0 || slices.ContainsFunc(backends, func(b backend) bool { return b.Identity == ends[0].Identity }) {
			continue
		}

		var allowed, denied []backend
		var denial types.RuleRef
		for _, b := range backends {
			egress, ingress, err := joined.Decide(ends[0], b.End, b.proto, b.port)
			switch {
			case err != nil: // the map state is too large, which other commands report
			case egress.Verdict == types.Deny:
				denied, denial = append(denied, b), egress.Rule
			case ingress.Verdict == types.Deny:
				denied, denial = append(denied, b), ingress.Rule
			default:
				allowed = append(allowed, b)
			}
		}

		for _, b := range allowed {
			if last := len(denied) - 1; last >= 0 && denied[last].Cluster != b.Cluster {
				l.reportUneven(denial, fmt.Sprintf("the Service %s has backends in several clusters; %s reaches %s, but not %s", key, pod.Name, b.Name, denied[last].Name))
				return true
			}
		}
	}
	return false
}

// reportUneven points to the policy that denies, which may be a peer's.
func (l *linter) reportUneven(denial types.RuleRef, reason string) {
	at := denial.Resource
	if len(denial.Isolated) > 0 {
		at = denial.Isolated[0]
	}
	if i := slices.IndexFunc(l.parts, func(p part) bool { return p.policy.Resource == at }); i >= 0 && slices.Contains(ignored(l.parts[i].object), unevenService.ID) {
		return
	}

	l.found = append(l.found, Finding{
		Code:     unevenService,
		Resource: at,
		File:     at.File,
		Line:     at.Line,
		Reason:   reason + ", so some of its connections fail",
		Fix:      "allow it in every cluster, with a selector that names the other cluster",
	})
}
