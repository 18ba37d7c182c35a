package filesource

import (
	"reflect"
	"slices"

	"github.com/weirnet/weir/pkg/policy/api"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/manifest"
	"github.com/weirnet/weir/pkg/source/objects"
)

// refuseHostPolicies returns a problem for each host policy of a text that the agent would store without enforcing it.
// One that is stored with the same rules passes, so that its file can be applied again. The caller holds s.pipeline.
func (s *Source) refuseHostPolicies(c *manifest.Contents, name string) (problems []source.Problem) {
	if s.cfg.HostPolicyRefusal == nil || s.cfg.HostPolicyRefusal() == "" {
		return nil
	}

	for _, id := range c.Order {
		p := c.Policies[id]
		isForNodes := slices.ContainsFunc(p.Policies, func(p *policytypes.Policy) bool { return p.Nodes })
		if isForNodes && !s.storesRulesOf(id, p) {
			text := p.Object.String() + " has a nodeSelector and would have no effect, because " + s.cfg.HostPolicyRefusal()
			problems = append(problems, source.Problem{File: name, Line: c.Lines[id], Text: text})
		}
	}
	return problems
}

// storesRulesOf reports whether the API has stored a version of a host policy that differs only in its metadata.
func (s *Source) storesRulesOf(id string, p *objects.Policy) bool {
	f := s.api[id]
	if f == nil || f.versions[0].contents == nil || f.versions[0].contents.Policies[id] == nil {
		return false
	}

	was, _ := f.versions[0].contents.Policies[id].Object.Value.(*api.CiliumClusterwideNetworkPolicy)
	now, _ := p.Object.Value.(*api.CiliumClusterwideNetworkPolicy)
	return was != nil && now != nil && reflect.DeepEqual(was.Spec, now.Spec) && reflect.DeepEqual(was.Specs, now.Specs)
}
