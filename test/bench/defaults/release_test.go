package defaults

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/weirnet/weir/test/box"
)

// BenchmarkRelease has the last release, with equal values, as the baseline of each way.
func BenchmarkRelease(b *testing.B) {
	last := box.LastRelease(b)
	versions := []version{
		{box.Binary(b, "weir-agent"), box.Tree(b, "install/chart")},
		{filepath.Join(box.BuildFormer(b, last), "real/weir-agent"), filepath.Join(box.FormerSource(b, last), "install/chart")},
	}
	compare := func(name string, start func(*node, version) map[string]way) {
		b.Run(name, func(b *testing.B) {
			c := startCluster(b)
			now, before := start(c.newPair("now"), versions[0]), start(c.newPair("before"), versions[1])
			var rows []row
			for name := range now {
				rows = append(rows, row{name, now[name], before[name]})
			}
			c.compareRows(b, rows)
		})
	}

	for name, values := range map[string]string{"chained": chainedValues, "audit": "chained.enabled=true"} {
		compare(name, func(n *node, v version) map[string]way {
			return map[string]way{"cluster IP": n.withPTP().withKubeProxy().withVersion(v, values).serveClusterIP()}
		})
	}

	compare("tunnel", func(n *node, v version) map[string]way {
		n.withKubeProxy().withVersion(v, "routing=vxlan")
		n.neighbour.withAPILink().withKubeProxy().withVersion(v, "routing=vxlan")
		direct, service := n.serveOnNeighbour()
		return map[string]way{"pod": direct, "cluster IP": service}
	})

	for _, hasKubeProxy := range []bool{true, false} {
		compare(fmt.Sprint("kubeProxy=", hasKubeProxy), func(n *node, v version) map[string]way {
			n.neighbour.withPTP()
			values := "kubeProxy=false,apiServer.host=198.19.0.254"
			if hasKubeProxy {
				n.withKubeProxy()
				values = ""
			}
			w := n.withVersion(v, values).serve()
			return map[string]way{"pods": w.local, "node port": w.nodePort, "remote backend": w.remoteBackend, "masqueraded": w.masqueraded}
		})
	}
}
