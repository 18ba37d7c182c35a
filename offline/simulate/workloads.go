package simulate

import (
	"slices"
	"strings"
)

// Workload is a Deployment, a Job or the like, which is a further name for its pods.
type Workload struct {
	Namespace, Kind, Name string
	Pods                  []string          // namespace/name of those that run; at least one
	Selector              map[string]string // the matchLabels of its own selector; nil: not known
}

// String returns the full name as people write it: NAMESPACE/KIND/NAME.
func (w Workload) String() string {
	return w.Namespace + "/" + strings.ToLower(w.Kind) + "/" + w.Name
}

// Workloads returns the workloads that have a pod in the cluster.
func (c *Cluster) Workloads() []Workload { return c.world.Workloads }

// workloadName is the key of a workload. Each also has one without its namespace.
type workloadName struct{ namespace, kind, name string }

// FindWorkloads returns the workloads of a kind and a name. An empty namespace stands for all.
func (c *Cluster) FindWorkloads(namespace, kind, name string) []Workload {
	if c.workloads == nil {
		c.workloads = map[workloadName][]Workload{}
		for _, w := range c.world.Workloads {
			for _, scope := range slices.Compact([]string{w.Namespace, ""}) {
				key := workloadName{scope, w.Kind, w.Name}
				c.workloads[key] = append(c.workloads[key], w)
			}
		}
	}
	return c.workloads[workloadName{namespace, kind, name}]
}
