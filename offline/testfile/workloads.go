package testfile

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/policy/target"
)

// workloadName is [NAMESPACE/]KIND/NAME.
type workloadName struct {
	namespace  string // empty: any
	kind, name string
}

// parseWorkloadName reports false if a text has another form, or no kind of workload.
func parseWorkloadName(text string) (workloadName, bool) {
	var w workloadName
	words := strings.Split(text, "/")
	if len(words) == 3 && words[0] != "" {
		w.namespace = words[0]
		words = words[1:]
	}
	if len(words) != 2 {
		return w, false
	}

	w.kind = kindOf(words[0])
	w.name = words[1]
	return w, w.kind != ""
}

// kindOf returns the kind of workload that a word names, or "".
// It also takes kubectl's plurals and groups, as in deployments and deployment.apps.
func kindOf(word string) string {
	word = strings.ToLower(word)
	word = strings.TrimSuffix(word, ".apps")
	word = strings.TrimSuffix(word, ".batch")
	if kind := target.WorkloadKind(word); kind != "" {
		return kind
	}

	singular := strings.TrimSuffix(word, "s")
	if kind := target.WorkloadKind(singular); strings.EqualFold(kind, singular) {
		return kind
	}
	return ""
}

// findWorkload returns the workload of a name; nil if the name does not mean one. A pod of that name
// comes first, because a namespace may be called like a kind.
func findWorkload(c *simulate.Cluster, name string) (*simulate.Workload, error) {
	wanted, ok := parseWorkloadName(name)
	if !ok || isPodName(c, name) {
		return nil, nil
	}

	found := c.FindWorkloads(wanted.namespace, wanted.kind, wanted.name)
	switch {
	case len(found) == 1:
		return &found[0], nil
	case len(found) > 1:
		return nil, fmt.Errorf("%q can mean %s; write NAMESPACE/KIND/NAME", name, target.Some(namesOf(found)))
	case len(c.Workloads()) == 0 || beginsWithNamespace(c, name):
		return nil, nil // it is more likely a misspelled pod
	}
	return nil, fmt.Errorf("there is no workload %q; choose one of %s", name, target.Some(namesOf(c.Workloads())))
}

func isPodName(c *simulate.Cluster, name string) bool {
	_, isPod := c.Ends(name)
	_, isHostPod := c.HostPod(name)
	return isPod || isHostPod || slices.Contains(c.Ended(), name)
}

// beginsWithNamespace reports whether a name of two words could be NAMESPACE/NAME.
func beginsWithNamespace(c *simulate.Cluster, name string) bool {
	namespace := name[:strings.LastIndex(name, "/")+1]
	return slices.ContainsFunc(c.Names(), func(pod string) bool { return strings.HasPrefix(pod, namespace) })
}

func namesOf(workloads []simulate.Workload) []string {
	var names []string
	for _, w := range workloads {
		names = append(names, w.String())
	}
	return names
}

// endsOfPods returns the ends of several pods, each of which is given by its full name.
func endsOfPods(c *simulate.Cluster, pods []string) ([]simulate.End, error) {
	var all []simulate.End
	for _, pod := range pods {
		found, err := ends(c, pod)
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}
	return all, nil
}

// askWorkloads asks a question of which an end stands for several pods. The other workload may be nil.
func (c cluster) askWorkloads(q target.Question, from, to *simulate.Workload) (target.Result, error) {
	// Nobody means a pod's connection to itself by the pod's workload. So within one
	// workload, the first pod asks the others.
	if from != nil && to != nil && from.String() == to.String() {
		q.From = from.Pods[0]
		from = nil
	}
	if from == nil && to != nil {
		source, _ := Named(c.Cluster, q.From) // empty for a CIDR or the like
		c.destination = q.To
		c.destinationPods = slices.DeleteFunc(slices.Clone(to.Pods), func(pod string) bool { return pod == source })
	}

	result, err := c.ask(q)

	// The headline of an answer in several parts has the name of the first pod.
	if from != nil && result.From != "" {
		result.From = from.String()
	}
	if to != nil && result.Many() && !target.HasBackends(q.To) {
		port, _ := target.ParsePort(q.Port) // Ask has accepted it
		result.To = to.String() + " " + port.String()
	}
	return result, err
}

// replicatedWorkload returns the workload of a name if it has several pods; otherwise nil.
func replicatedWorkload(c *simulate.Cluster, name string) *simulate.Workload {
	w, _ := findWorkload(c, name) // ends reports the error
	if w == nil || len(w.Pods) == 1 {
		return nil
	}
	return w
}
