package staged

import (
	"sync"

	"github.com/weirnet/weir/offline/traffic"
)

// enforcement returns a function that reports whether an end of a connection is known to be enforced today.
func (q Check) enforcement() func(*traffic.Connection, end) bool {
	hasPods := map[string]bool{}
	audited := map[string]bool{}
	for _, n := range q.Record.Nodes {
		for namespace, mode := range n.Modes {
			hasPods[namespace] = true
			if mode != "enforce" {
				audited[namespace] = true
			}
		}
	}

	allEnforced := len(hasPods) > 0 && len(audited) == 0
	closed := sync.OnceValue(func() traffic.Closed { return traffic.FindClosed(q.Record.Rows()) })

	return func(c *traffic.Connection, e end) bool {
		if c.Inferred {
			return false
		}
		if hasPods[e.namespace] {
			return !audited[e.namespace]
		}

		// No agent tells the mode of a namespace without pods. One that exists may be the last in audit.
		return (allEnforced && q.Cluster.LacksNamespace(e.namespace)) || closed().Has(c)
	}
}
