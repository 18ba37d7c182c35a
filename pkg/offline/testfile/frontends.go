package testfile

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/internal/offline/frontends"
	"github.com/weirnet/weir/internal/service/standin"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/target"
	"github.com/weirnet/weir/pkg/workload"
)

// serviceOf returns the Service that a question has as its destination, or nil.
func (c cluster) serviceOf(q target.Question) *workload.Service {
	rest, isService := strings.CutPrefix(q.To, target.ServicePrefix)
	if !isService {
		return nil
	}

	name, _, _ := strings.Cut(rest, ":")
	for key, s := range c.Catalog().Services {
		if key == name || s.Name == name { // target.Ask refuses a name that is not unique
			return s
		}
	}
	return nil
}

// followFrontends adds what a node sees in place of an end. A verdict changes only if the input shows that Weir
// enforces the policies. service may be nil.
func (c cluster) followFrontends(answers []target.Answer, service *workload.Service) {
	standIns, _ := c.StandIns()
	for i := range answers {
		a := &answers[i]
		e := a.Explanation
		asked := standIns.At(workload.Frontend{Addr: netip.AddrPortFrom(a.To.Addr, e.Port), Proto: e.Proto})
		cache := slices.IndexFunc(standIns.All(), func(f *standin.Frontend) bool {
			isTarget := func(b standin.Backend) bool { return b.Addr.Port() == e.Port }
			return f.DNSCache && service != nil && f.Service == service.Key() && f.Proto == e.Proto && slices.ContainsFunc(f.Backends, isTarget)
		})

		switch {
		case e.Egress != nil && asked != nil:
			c.judgeStandIn(a, asked)
		case e.Egress != nil && cache >= 0:
			c.remarkOnCache(a, standIns.All()[cache])
		case frontends.HidesClients(service) && frontends.NeedsClientAddress(c.Index, e.Question):
			c.doubt(a, fmt.Sprintf("Service %s has externalTrafficPolicy: Cluster, so a node may replace the client's address, and Weir then denies it; %s",
				service.Key(), frontends.KeepClients))
		}
	}
}

// judgeStandIn revises the answer for the address of a frontend.
func (c cluster) judgeStandIn(a *target.Answer, f *standin.Frontend) {
	index, q := frontends.AsWeir(c.Index, a.Explanation.Question, f)
	e := explain.Explain(index, q)

	switch _, runsWeir := c.StandIns(); {
	case runsWeir:
		a.Explanation = e
		a.To.Peer = q.To
		a.To.Labels, _ = index.Labels(q.To.Identity)
		if !f.DNSCache {
			a.Way = fmt.Sprintf("the address leads to %s%s, whose backends have their own ingress policies", target.ServicePrefix, f.Service)
		}
	case e.Verdict != a.Explanation.Verdict:
		c.doubt(a, verdictAt(f, e))
	}
}

// remarkOnCache adds the verdict at a DNS cache to the answer for a backend.
func (c cluster) remarkOnCache(a *target.Answer, f *standin.Frontend) {
	q := a.Explanation.Question
	q.Policies = nil // the changes are not needed
	byAddress := explain.Explain(frontends.ByAddress(c.Index, q, f))
	e := explain.Explain(frontends.AsWeir(c.Index, q, f))
	if byAddress.Verdict == e.Verdict && e.Verdict == a.Explanation.Verdict {
		return
	}

	text := "the query does not go to the backend; " + verdictAt(f, e)
	if _, runsWeir := c.StandIns(); runsWeir && e.Verdict == types.Allow {
		a.Way = text
	} else {
		c.doubt(a, text)
	}
}

func verdictAt(f *standin.Frontend, e explain.Explanation) string {
	return fmt.Sprintf("in Weir, egress to %s is %s by %s", frontends.Describe(f), explain.Outcome(e.Egress.Verdict), e.Egress.Decider())
}

// doubt makes an allowed connection unknown if the cluster runs Weir, and otherwise leaves its verdict alone.
func (c cluster) doubt(a *target.Answer, text string) {
	if _, runsWeir := c.StandIns(); runsWeir {
		a.Doubt = text
	} else {
		a.Way = frontends.DependsOnPlugin + ": " + text
	}
}
