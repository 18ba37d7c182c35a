package testfile

import (
	"fmt"
	"maps"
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

// atBackends replaces the result for an address that Weir translates, if the input has its backends.
func (c cluster) atBackends(r target.Result, q target.Question) target.Result {
	route := c.translated(r.Answers[0])
	if route == "" {
		return r
	}

	q.To, q.Port = route, ""
	q.Family = r.Answers[0].Family
	if backends, err := target.Ask(c, q); err == nil {
		return backends
	}
	return r
}

// translated returns the port of the Service to whose backends Weir leads a pod before it asks the policy, or "".
func (c cluster) translated(a target.Answer) string {
	_, setup := c.StandIns()
	if !setup.RunsWeir || a.Explanation.Egress == nil || slices.Contains(setup.DNSCache, a.To.Addr) {
		return ""
	}

	port := target.Port{Number: a.Explanation.Port, Proto: a.Explanation.Proto}
	isAsked := func(p workload.ServicePort) bool { return p.Port == port.Number && p.Proto == port.Proto }
	services := c.Catalog().Services
	for _, key := range slices.Sorted(maps.Keys(services)) {
		s := services[key]
		isBalancer := setup.ReplacesKubeProxy && s.Exposure != nil && slices.Contains(s.Exposure.LoadBalancers, a.To.Addr)
		if (isBalancer || slices.Contains(s.ClusterIPs, a.To.Addr)) && slices.ContainsFunc(s.Ports, isAsked) {
			return target.ServicePrefix + key + ":" + port.String()
		}
	}
	return ""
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
	_, setup := c.StandIns()
	index, q := frontends.OnNode(setup, c.Index, a.Explanation.Question, f)
	e := explain.Explain(index, q)

	switch {
	case setup.RunsWeir:
		a.Explanation = e
		a.To.Peer = q.To
		a.To.Labels, _ = index.Labels(q.To.Identity)
		if !f.DNSCache {
			a.Way = "the address leads to " + frontends.Route(f)
		}
		if !f.DNSCache && e.Verdict == types.Allow {
			a.Doubt = c.doubtBehind(*a, f)
		}
	case e.Verdict != a.Explanation.Verdict:
		c.doubt(a, verdictAt(f, e))
	}
}

// doubtBehind says what may stop a pod that has reached a load balancer. It is empty if nothing does.
func (c cluster) doubtBehind(a target.Answer, f *standin.Frontend) string {
	service := c.Catalog().Services[f.Service]
	ranges := service.Exposure.SourceRanges
	if len(ranges) > 0 && !slices.ContainsFunc(ranges, func(p netip.Prefix) bool { return p.Contains(a.From.Addr) }) {
		return "the loadBalancerSourceRanges of the Service may drop the client"
	}

	direct, err := target.Ask(c, target.Question{From: a.From.Addr.String(), To: frontends.Route(f), Family: a.Family, Request: a.Explanation.Request})
	if err != nil {
		return "its backends were not judged: " + err.Error()
	}

	for _, b := range direct.Answers {
		switch denial := frontends.DenialBehind(c.Index, b.Explanation.Question, service, f); {
		case denial == nil:
		case denial.Direction == types.Egress:
			return fmt.Sprintf("on the node of %s, egress policy also sees that backend, and denies it by %s; %s", b.To.Name, denial.Decider(), frontends.AllowBackends)
		case frontends.HidesPods(service, f):
			return fmt.Sprintf("the load balancer hides the client, and %s denies a forwarded client by %s; %s", b.To.Name, denial.Decider(), frontends.KeepPods)
		default:
			return fmt.Sprintf("the backend %s denies the client by %s", b.To.Name, denial.Decider())
		}
	}
	return ""
}

// remarkOnCache adds the verdict at a DNS cache to the answer for a backend.
func (c cluster) remarkOnCache(a *target.Answer, f *standin.Frontend) {
	_, setup := c.StandIns()
	q := a.Explanation.Question
	q.Policies = nil // the changes are not needed
	byAddress := explain.Explain(frontends.ByAddress(c.Index, q, f))
	e := explain.Explain(frontends.OnNode(setup, c.Index, q, f))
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
	return fmt.Sprintf("in Weir, egress to %s is %s by %s", frontends.Describe(f), explain.Outcome(e.Egress.Verdict), e.Egress.Decider())
}

// doubt makes an allowed connection unknown if the cluster runs Weir, and otherwise leaves its verdict alone.
func (c cluster) doubt(a *target.Answer, text string) {
	if _, setup := c.StandIns(); setup.RunsWeir {
		a.Doubt = text
	} else {
		a.Way = frontends.DependsOnPlugin + ": " + text
	}
}
