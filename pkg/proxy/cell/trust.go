package cell

import (
	"context"
	"net/netip"

	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/repository"
	"github.com/weirnet/weir/pkg/proxy"
	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/pkg/source/ingest"
)

func (c Config) newJudge(policies *repository.Repository, addresses *ipcache.IPCache) *proxy.TrustJudge {
	return &proxy.TrustJudge{
		Settings: c.DNS,
		Labels: func(id identity.NumericIdentity) labels.LabelArray {
			ls, _ := policies.Index().Labels(id)
			return ls
		},
		Locate: func(addr netip.Addr) (id, prefixID identity.NumericIdentity) {
			entry := addresses.Lookup(addr)
			return entry.Identity, entry.PrefixIdentity
		},
	}
}

type trustNeeds struct {
	cell.In
	Judge     *proxy.TrustJudge
	Proxy     *proxy.Manager
	Endpoints *endpointmanager.Manager
	Policies  *repository.Repository
	Pipeline  *ingest.Pipeline
}

// startJudge has the DNS servers judged again whenever a pod gets another policy or goes.
func startJudge(_ context.Context, m trustNeeds) error {
	m.Endpoints.Observe(func(e endpointmanager.Event) {
		changed := func() bool { return e.Old.Layout != e.New.Layout || e.Old.KernelRevision != e.New.KernelRevision }
		if e.Kind == endpointmanager.EventDeleted || (e.Old != nil && changed()) {
			m.Proxy.RefreshTrust()
		}
	})
	m.Judge.Start(m.pods)
	m.Proxy.RefreshTrust()
	return nil
}

func (m trustNeeds) pods() (pods []proxy.TrustPod) {
	groups := map[string]*policy.SelectorPolicy{}
	for _, row := range m.Endpoints.Rows() {
		if !row.State.Alive() {
			continue
		}

		pod := proxy.TrustPod{
			Client: wire.Client{Endpoint: row.ID, IfIndex: uint32(row.IfIndex), Namespace: row.Pod.Namespace, Name: row.Pod.Name},
		}
		if row.Enforces() && row.LabelsInForce == row.LabelRevision {
			group := row.PolicyGroup()
			if groups[group] == nil {
				groups[group] = m.policyOf(row)
			}
			pod.Policy = groups[group]
		}
		pods = append(pods, pod)
	}
	return pods
}

// policyOf returns the resolved policy of an endpoint, or nil if the kernel keeps one that the agent does not know.
func (m trustNeeds) policyOf(row *endpoint.Row) *policy.SelectorPolicy {
	if _, lost := m.Pipeline.Lost(row.Labels); lost {
		return nil
	}
	resolved, _ := m.Policies.Resolve(row.Subject()) // the endpoint's build reports the error
	return resolved.Policy
}
