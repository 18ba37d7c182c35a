package testfile

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/service/standin"
	"github.com/weirnet/weir/pkg/workload"
)

// serviceOf returns the Service that a question has as its destination, or nil.
func (c cluster) serviceOf(q target.Question) *workload.Service {
	rest, isService := strings.CutPrefix(q.To, target.ServicePrefix)
	if !isService {
		return nil
	}

	name, _, _ := strings.Cut(rest, ":")
	if s := c.Catalog().Services[name]; s != nil {
		return s
	}
	for _, s := range c.Catalog().Services {
		if s.Name == name { // target.Ask refuses a name that is not unique
			return s
		}
	}
	return nil
}

// atBackends replaces each answer about an address that Weir translates by those about its backends.
// Unless the input installs Weir, it only says where those differ; but all plugins translate a cluster IP first.
func (c cluster) atBackends(r target.Result) target.Result {
	_, setup := c.StandIns()
	asked := r.Answers
	r.Answers = nil
	for _, a := range asked {
		client := c.End(a.From.Addr)
		f, found := c.FrontendAt(c.End(a.To.Addr), a.Explanation.Proto, a.Explanation.Port)
		if !found || !client.Pod || client.Cluster != "" {
			r.Answers = append(r.Answers, a)
			continue
		}

		backends, err := c.askBackends(a, f)
		switch {
		case err == nil && (setup.RunsWeir || f.IsClusterIP):
			r.From, r.To = cmp.Or(r.From, backends.From), backends.To
			r.Notes = backends.Notes
			r.Answers = append(r.Answers, backends.Answers...)
			continue
		case err != nil:
			c.doubt(&a, "the backends of "+f.Route()+" were not judged: "+err.Error())
		case backends.Verdict() != a.Verdict():
			c.doubt(&a, fmt.Sprintf("Weir judges the backends of %s, with the verdict %s", f.Route(), backends.Verdict()))
		}
		r.Answers = append(r.Answers, a)
	}
	return r
}

// askBackends repeats a pod's call of a frontend for its backends.
func (c cluster) askBackends(called target.Answer, f simulate.Frontend) (target.Result, error) {
	atAddress := called.Explanation.Egress
	r, err := target.Ask(c, target.Question{From: called.From.Addr.String(), To: f.Route(), Family: called.Family, Request: called.Explanation.Request})
	for i := range r.Answers {
		a := &r.Answers[i]
		e := f.Judge(a.Explanation, atAddress)
		switch {
		case e.Egress != a.Explanation.Egress:
			a.Way = "no egress rule names the backend, so the rule for " + f.String() + " decides"
		case e.Verdict == types.Allow && e.Egress != nil && atAddress.Verdict == types.Allow && !f.IsClusterIP:
			e.Egress.Changes = nil // the rule for the address would take over
		}
		if e.Verdict == types.Deny && e.Egress == atAddress {
			e.Egress = new(*atAddress) // all backends share it
			e.Egress.Changes = nil
		}

		a.Explanation = e
		if !f.Admits(a.From.Addr) {
			a.Doubt = "the loadBalancerSourceRanges of the Service may drop the client"
		}
	}
	return r, err
}

// followFrontends adds what a node sees in place of an end. A verdict changes only if the input shows that Weir
// enforces the policies. service may be nil.
func (c cluster) followFrontends(answers []target.Answer, service *workload.Service) {
	standIns, setup := c.StandIns()
	for i := range answers {
		a := &answers[i]
		e := a.Explanation
		asked := standIns.At(workload.Frontend{Addr: netip.AddrPortFrom(a.To.Addr, e.Port), Proto: e.Proto})
		cache := slices.IndexFunc(standIns.All(), func(f *standin.Frontend) bool {
			isTarget := func(b standin.Backend) bool { return b.Addr.Port() == e.Port }
			return service != nil && f.Service == service.Key() && f.Proto == e.Proto && slices.ContainsFunc(f.Backends, isTarget)
		})

		switch {
		case e.Egress != nil && asked != nil:
			c.judgeStandIn(a, asked)
		case e.Egress != nil && cache >= 0:
			c.remarkOnCache(a, standIns.All()[cache])
		case simulate.HidesClients(setup, service) && simulate.NeedsClientAddress(c.Index, e.Question):
			c.doubt(a, fmt.Sprintf("Service %s has externalTrafficPolicy: Cluster, so a node may replace the client's address, and Weir then denies it; %s",
				service.Key(), simulate.KeepClients))
		}
	}
}

// judgeStandIn revises the answer for the address of a DNS cache.
func (c cluster) judgeStandIn(a *target.Answer, f *standin.Frontend) {
	_, setup := c.StandIns()
	index, q := simulate.AsWeir(c.Index, a.Explanation.Question, f)
	e := explain.Explain(index, q)

	switch {
	case setup.RunsWeir:
		a.Explanation = e
		a.To.Peer = q.To
		a.To.Labels, _ = index.Labels(q.To.Identity)
	case e.Verdict != a.Explanation.Verdict:
		c.doubt(a, verdictAt(f, e))
	}
}

// remarkOnCache adds the verdict at a DNS cache to the answer for a backend.
func (c cluster) remarkOnCache(a *target.Answer, f *standin.Frontend) {
	_, setup := c.StandIns()
	q := a.Explanation.Question
	q.Policies = nil // the changes are not needed
	byAddress := explain.Explain(simulate.ByAddress(c.Index, q, f))
	e := explain.Explain(simulate.AsWeir(c.Index, q, f))
	if byAddress.Verdict == e.Verdict && e.Verdict == a.Explanation.Verdict {
		return
	}

	text := "the query does not go to the backend; " + verdictAt(f, e)
	if setup.RunsWeir && e.Verdict == types.Allow {
		a.Way = text
	} else {
		c.doubt(a, text)
	}
}

func verdictAt(f *standin.Frontend, e explain.Explanation) string {
	return fmt.Sprintf("in Weir, egress to %s is %s by %s", simulate.DescribeDNSCache(f), explain.Outcome(e.Egress.Verdict), e.Egress.Decider())
}

// doubt makes an allowed connection unknown if the cluster runs Weir, and otherwise leaves its verdict alone.
func (c cluster) doubt(a *target.Answer, text string) {
	if _, setup := c.StandIns(); setup.RunsWeir {
		a.Doubt = text
	} else {
		a.Way = simulate.DependsOnPlugin + ": " + text
	}
}
