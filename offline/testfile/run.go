package testfile

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

// Asked is an expectation that was put to a cluster.
type Asked struct {
	Expectation
	Result  target.Result // without answers if it could not be asked
	Problem string        // why it could not be asked, or where the answers differ from what is expected; empty: passed
}

// Passed reports whether everything is as expected.
func (a Asked) Passed() bool { return a.Problem == "" }

// Name is "shop/a -> shop/b:80 must be allowed".
func (a Asked) Name() string {
	to := a.To
	if a.Port != "" {
		to += ":" + a.Port
	}
	if a.Request != nil {
		to += " " + a.Request.String()
	}
	name := fmt.Sprintf("%s -> %s must be %s", a.From, to, explain.Outcome(a.Verdict))
	if a.Family != "" {
		name += " (" + a.Family + ")"
	}
	if a.Rule == "not isolated" {
		name += " (not isolated)"
	} else if a.Rule != "" {
		name += " by " + a.Rule
	}
	return spell.Printable(name)
}

// Sketch adds what the test brings to a world.
func (f *File) Sketch(s simulate.Sketch) simulate.Sketch {
	namespaces := map[string]map[string]string{}
	for name, ls := range s.Namespaces {
		namespaces[name] = ls
	}
	for name, ls := range f.Namespaces {
		namespaces[name] = ls
	}
	s.Namespaces = namespaces
	s.Pods = append(s.Pods[:len(s.Pods):len(s.Pods)], f.Pods...)
	s.Hosts = append(s.Hosts[:len(s.Hosts):len(s.Hosts)], f.Hosts...)
	return s
}

// Run asks the world with what the test adds for every expectation. The error says that there is no such world.
func (f *File) Run(s simulate.Sketch) ([]Asked, *simulate.Cluster, error) {
	c, err := f.cluster(s)
	if err != nil {
		return nil, nil, err
	}
	return f.ask(c), c, nil
}

// cluster returns the world with what the test adds.
func (f *File) cluster(s simulate.Sketch) (*simulate.Cluster, error) {
	w, err := f.Sketch(s).World()
	if err != nil {
		return nil, err
	}
	c, err := simulate.New(w, nil)
	if err != nil {
		return nil, err
	}
	for name, addrs := range f.Names {
		c.AddName(name, addrs)
	}
	return c, nil
}

// ask searches the changes that would reverse a verdict only after a failure, because that search reads all policies.
func (f *File) ask(c *simulate.Cluster) []Asked {
	out := make([]Asked, len(f.Expectations))
	for i, e := range f.Expectations {
		out[i] = e.ask(cluster{Cluster: c, withoutChanges: true})
		if !out[i].Passed() {
			out[i] = e.ask(cluster{Cluster: c})
		}
	}
	return out
}

func (e Expectation) ask(c cluster) Asked {
	a := Asked{Expectation: e}
	r, err := c.askByNames(target.Question{From: e.From, To: e.To, Port: e.Port, Family: e.Family, Request: e.Request})
	if err != nil {
		a.Problem = err.Error()
		return a
	}
	a.Result = r
	for _, answer := range r.Answers {
		switch p := e.differs(answer.Explanation); {
		case p == "":
			continue
		case !r.Many():
			a.Problem = answer.Family + ": " + p
		case r.Verdict() == target.Mixed:
			a.Problem = fmt.Sprintf("the answer is mixed: %s (%s): %s", answer.Connection, answer.Family, p)
		default:
			a.Problem = fmt.Sprintf("%s (%s): %s", answer.Connection, answer.Family, p)
		}
		break
	}
	return a
}

// differs says what is not as expected.
func (e Expectation) differs(x explain.Explanation) string {
	if x.Verdict != e.Verdict {
		return fmt.Sprintf("expected %s, got %s", e.Verdict, x.Verdict)
	}
	if e.Rule == "" {
		return ""
	}
	var decided []string
	for _, j := range []*explain.Judgement{x.Egress, x.Ingress} {
		if j == nil || j.Verdict != x.Verdict {
			continue
		}
		if fits(e.Rule, j.Decider()) {
			return ""
		}
		decided = append(decided, j.Decider().String())
	}
	return fmt.Sprintf("expected a decision by %q, got %s", e.Rule, cmp.Or(strings.Join(decided, " and "), "none"))
}

// fits reports whether the words of an expectation name the rule.
func fits(want string, r types.RuleRef) bool {
	switch r.Kind {
	case types.KindPolicy:
		policy := r.Resource.String()
		return want == policy || strings.TrimSuffix(want, r.PartPath()) == fmt.Sprintf("%s %s[%d]", policy, r.Section, r.Index)
	case types.KindDefaultDeny:
		for _, p := range r.Isolated {
			if want == p.String() {
				return true
			}
		}
		return want == "default deny"
	case types.KindNotIsolated:
		return want == "not isolated"
	}
	return want == r.String()
}

// apiServersOn returns the addresses of a node that count as those of the API server.
func apiServersOn(c *simulate.Cluster, node string) []simulate.End {
	name := labels.NameKubeAPIServer
	if _, cluster := target.CutCluster(node); cluster != "" {
		name += "@" + cluster
	}

	all, _ := c.Ends(name)
	return slices.DeleteFunc(slices.Clone(all), func(e simulate.End) bool { return e.Node != node })
}

// ends finds a pod, the pods of a workload, a host or an address.
func ends(c *simulate.Cluster, name string) ([]simulate.End, error) {
	if a, err := netip.ParseAddr(name); err == nil {
		return []simulate.End{c.End(a)}, nil
	}
	if local, cluster := target.CutCluster(name); cluster != "" && cluster == c.OwnName() {
		name = local
	}
	found, ok := c.Ends(name)
	if !ok {
		found, ok = c.HostPod(name)
	}
	if !ok {
		found, ok = c.Entity(name)
	}
	if ok && len(found) == 0 {
		found = apiServersOn(c, name)
	}
	switch {
	case ok && len(found) == 0:
		return nil, fmt.Errorf("%s has no address", name)
	case ok:
		return found, nil
	}
	workload, err := findWorkload(c, name)
	if err != nil {
		return nil, err
	}
	if workload != nil {
		return endsOfPods(c, workload.Pods)
	}
	names := slices.Concat(c.Names(), c.HostPods())
	var short []string
	for _, n := range names {
		if isShort(name, n) {
			short = append(short, n)
		}
	}
	switch len(short) {
	case 0:
		for _, n := range c.Ended() {
			if n == name || isShort(name, n) {
				return nil, fmt.Errorf("pod %s has ended, and another pod may have its addresses now; use a running pod, or an address", n)
			}
		}
		if strings.Count(name, ".") == 3 && strings.Trim(name, "0123456789.") == "" {
			return nil, fmt.Errorf("%q is not an IP address; give four numbers from 0 to 255, without leading zeros", name)
		}
		if near := spell.Near(name, names); near != "" {
			return nil, fmt.Errorf("there is no pod, host or address %q; did you mean %s?", name, near)
		}
		if _, ok := simulate.DNSName(name); ok && c.SelectsNames() {
			return nil, fmt.Errorf("there is no pod, host or address %q; a test lists DNS names with their addresses in names", name)
		}
		return nil, fmt.Errorf("there is no pod, host or address %q; choose one of %s", name, target.Some(names))
	case 1:
		return ends(c, short[0])
	}
	return nil, fmt.Errorf("%q can mean %s; write NAMESPACE/NAME", name, strings.Join(short, " or "))
}

// isShort reports whether a name is that of a pod without its namespace.
func isShort(name, full string) bool {
	_, pod, ok := strings.Cut(full, "/")
	return ok && pod == name
}

// Named is the name of a pod or host in full, from a name as people write it. The first pod
// of a workload stands for all, unless they differ in their identities.
func Named(c *simulate.Cluster, name string) (string, error) {
	found, err := ends(c, name)
	if err != nil {
		return "", err
	}
	if _, ok := c.Ends(found[0].Name); !ok {
		return "", fmt.Errorf("no pod or host has the address %s; choose one of %s", name, target.Some(c.Names()))
	}
	if w := replicatedWorkload(c, name); w != nil && slices.ContainsFunc(found, func(e simulate.End) bool { return e.Identity != found[0].Identity }) {
		return "", fmt.Errorf("policies can tell the pods of %s apart; choose one of %s", w, target.Some(w.Pods))
	}
	return found[0].Name, nil
}
