package mesh

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/mesh/servicemark"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/util/spell"
	"github.com/weirnet/weir/pkg/workload"
)

// importSuffix ends the name of the Service that stands for a ServiceImport. No real Service has a dot.
const importSuffix = ".clusterset"

// addImports gives a sketch a global Service for each ServiceImport. It shares those that the cluster exports.
func addImports(s *simulate.Sketch, exports []Export) {
	if s.Sharing == nil {
		s.Sharing = map[string]simulate.Sharing{}
	}
	add := func(name string, service workload.Service, exported bool) {
		service.Name = name + importSuffix
		service.Labels = nil
		service.ClusterIPs, service.Exposure = nil, nil
		s.Services[service.Key()] = &service
		s.Sharing[service.Key()] = simulate.Sharing{Global: true, Shared: exported}
	}

	for _, service := range slices.Collect(maps.Values(s.Services)) {
		if service.Labels[servicemark.Label] == servicemark.ClusterSet {
			add(service.Labels[servicemark.ImportLabel], *service, false)
		}
	}
	for _, e := range exports {
		if service := s.Services[e.Key()]; service != nil && service.ExternalName == "" {
			add(service.Name, *service, true)
		}
	}
}

// changedImports returns the ServiceImports that an older export of the other cluster overrules.
func changedImports(joined simulate.Sketch, both [2]JoinSide) (out []JoinChange) {
	for i, own := range joined.Peers {
		other := joined.Peers[1-i]
		for _, theirs := range both[1-i].Exports {
			key := theirs.Key() + importSuffix
			if own.Services[key] == nil || !other.Sharing[key].Shared {
				continue
			}

			cause := "because the export in " + other.Cluster + " is older"
			ours := slices.IndexFunc(both[i].Exports, func(e Export) bool { return e.Key() == theirs.Key() })
			if ours < 0 { // it comes from a third cluster
				cause = "if the export in " + other.Cluster + " is the oldest"
			} else if !theirs.IsOlderThan(both[i].Exports[ours]) {
				continue
			}

			if effects := overruled(own.Services[key], other.Services[key]); len(effects) > 0 {
				text := fmt.Sprintf("the ServiceImport %s %s, %s; make the exported Services equal",
					target.InCluster(theirs.Key(), own.Cluster), strings.Join(effects, " and "), cause)
				out = append(out, JoinChange{Text: spell.Printable(text)})
			}
		}
	}
	return out
}

// overruled says what an older export does to an import. It follows merge in operator/mesh/services, which commands may not link.
func overruled(present, older *workload.Service) (effects []string) {
	switch {
	case older.Headless && !present.Headless:
		effects = append(effects, "loses its cluster IP")
	case present.Headless && !older.Headless:
		effects = append(effects, "is no longer headless")
	}

	for _, p := range present.Ports {
		same := func(o workload.ServicePort) bool { return o.NamedPort == p.NamedPort }
		sameNumber := func(o workload.ServicePort) bool { return o.Port == p.Port && o.Proto == p.Proto }
		namesClash := func(o workload.ServicePort) bool { return o.Name == p.Name || o.Name == "" || p.Name == "" }

		switch port := (target.Port{Number: p.Port, Proto: p.Proto}); {
		case slices.ContainsFunc(older.Ports, same):
		case slices.ContainsFunc(older.Ports, sameNumber):
			effects = append(effects, "loses its present backends for the port "+port.String())
		case slices.ContainsFunc(older.Ports, namesClash):
			effects = append(effects, "loses the port "+port.String())
		}
	}

	if present.LocalOnly != older.LocalOnly {
		effects = append(effects, "gets another internalTrafficPolicy")
	}
	if present.AffinitySeconds != older.AffinitySeconds {
		effects = append(effects, "gets another sessionAffinity")
	}
	if present.PreferZone != older.PreferZone || present.PreferNode != older.PreferNode {
		effects = append(effects, "gets another trafficDistribution")
	}
	return effects
}
