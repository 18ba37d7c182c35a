package why

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/workload"
)

// explainWorkloads asks once for each replica of the source, because each has its own DNS answers.
func (x Explainer) explainWorkloads(q Question) (target.Result, error) {
	sources, errFrom := x.podsOf(q.From)
	destinations, errTo := x.podsOf(q.To)
	if err := cmp.Or(errFrom, errTo); err != nil {
		return target.Result{}, err
	}

	if len(destinations) == 1 {
		q.To = destinations[0]
	} else if destinations != nil {
		q.To = Side{Many: q.To.String()}
	}
	if sources == nil {
		sources = []Side{q.From}
	}

	whole := target.Result{From: q.From.String()}
	for _, from := range sources {
		q.From = from
		r, err := x.explain(q)
		if err != nil || (len(sources) == 1 && len(destinations) < 2) {
			return r, err
		}

		e := r.Answers[0].Explanation
		whole.To = r.To
		if !r.Many() || destinations != nil {
			whole.To = q.To.String() + " " + explain.PortText(e.Proto, e.Port)
		}
		whole.Answers = append(whole.Answers, r.Answers...)
		whole.Notes = r.Notes
	}
	return whole, nil
}

// podsOf returns the running pods of [NAMESPACE/][KIND/]NAME; none if the side is something else. A pod or an
// outside host with that name wins over a workload.
func (x Explainer) podsOf(s Side) (pods []Side, err error) {
	unnamed := s.Name == "" && s.Many == ""
	if unnamed || s.Many == target.World || s.Many == "node" || x.isPod(s) {
		return nil, nil
	}
	if mesh.PeerOf(s.String()) != "" && !target.HasBackends(s.Many) {
		return x.peerPodsOf(s)
	}
	if outside, _ := x.Sources.OutsideAddrs(s.String()); len(outside) > 0 {
		return nil, nil
	}

	words := strings.Split(s.String(), "/")
	if len(words) == 3 { // the command has added a namespace, but that of a pod may be named like a kind
		if pod := (Side{Namespace: words[1], Name: words[2]}); x.isPod(pod) {
			return []Side{pod}, nil
		}
	}

	owners := map[string]bool{}
	for p := range x.Pods.Tables.Pods.All(x.Pods.Tables.DB.ReadTxn()) {
		pod := Side{Namespace: p.Namespace, Name: p.Name}
		if owner := ownerNamed(p, words); owner != "" {
			if _, err := x.find(pod); err == nil {
				pods = append(pods, pod)
				owners[p.Namespace+"/"+strings.ToLower(owner)] = true
			}
		}
	}

	switch {
	case len(owners) > 1:
		return nil, v1.Errorf(v1.CodeInvalid, "write one of them in full", "%q can mean %s", s, target.Some(slices.Sorted(maps.Keys(owners))))
	case pods == nil && len(words) > 1 && target.WorkloadKind(words[len(words)-2]) != "" && !target.HasBackends(s.Many):
		return nil, v1.Errorf(v1.CodeNotFound, "check its name and namespace; weir why --last explains the flows of pods that are gone",
			"the workload %s has no running pod", s)
	}
	return pods, nil
}

func (x Explainer) isPod(s Side) bool {
	if s.Name == "" {
		return false
	}
	_, err := x.find(s)
	return err == nil || x.Pods.find(s.Namespace, s.Name) != nil
}

// ownerNamed returns the workload or the name of a pod, if the words of [NAMESPACE/][KIND/]NAME mean it.
func ownerNamed(p *workload.Pod, words []string) string {
	name, scope := words[len(words)-1], words[:len(words)-1]
	if len(scope) == 0 && name == p.Name {
		return name
	}

	if len(scope) > 0 && scope[0] == p.Namespace {
		scope = scope[1:]
	}
	if len(scope) > 1 || !strings.Contains(p.Workload, name) {
		return ""
	}
	for _, owner := range []string{p.Workload, history.Owner(p.Workload, time.Now())} {
		if kind, own, _ := strings.Cut(owner, "/"); own == name && (len(scope) == 0 || target.WorkloadKind(scope[0]) == kind) {
			return owner
		}
	}
	return ""
}

// replicas returns the ends of several pods, without the source itself.
func (c cluster) replicas(pods []Side) (all []target.End, err error) {
	for _, pod := range pods {
		ends, err := c.ends(pod)
		if err != nil {
			return nil, err
		}
		if len(pods) == 1 || pod.String() != c.source.Name {
			all = append(all, ends...)
		}
	}
	return all, nil
}
