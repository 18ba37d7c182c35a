package simulate

import "strings"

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
