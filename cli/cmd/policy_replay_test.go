package cmd

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
)

// BenchmarkReplay runs the whole command on an hour of the shop: 100,000 flows of about 1 kB,
// between 50 replicas of each workload.
func BenchmarkReplay(b *testing.B) {
	const flows, replicas = 100_000, 50
	kinds := []gen.Event{shopFlow("egress", "shop/frontend", "shop/api", "TCP", 8080), shopFlow("egress", "shop/api", "shop/db", "TCP", 5432)}
	replica := func(p *gen.EventPeer, tier, n int) {
		p.IP, p.Workload, p.Endpoint = fmt.Sprintf("10.0.%d.%d", tier, n+1), "Deployment/"+p.Pod[len("shop/"):], uint16(tier*replicas+n+1)
		p.Pod += fmt.Sprint("-", n)
	}
	var lines bytes.Buffer
	for i := range flows {
		e := kinds[i%2]
		replica(&e.Source, i%2, i/2%replicas)
		replica(&e.Destination, i%2+1, i/2/replicas%replicas)
		e.Time, e.Source.Port = e.Time.Add(time.Duration(i)*time.Hour/flows), uint16(32768+i%28232)
		e.UUID, e.Node, e.Outcome, e.TCPFlags, e.Length = fmt.Sprintf("b0c4127d-bc75-8eff-800c-%012x", i), "default/lab", "forwarded", "SYN", 60
		e.Rule.Text = "NetworkPolicy shop/api egress[0] (examples/shop/policies.yaml:40)"
		e.Rule.Policy.Kind, e.Rule.Policy.Namespace, e.Rule.Policy.Name = "NetworkPolicy", "shop", "api"
		require.NoError(b, json.NewEncoder(&lines).Encode(e))
	}
	file, changed := b.TempDir()+"/flows", copyShop(b, "policies.yaml", "port: 5432", "port: 5433")
	require.NoError(b, os.WriteFile(file, lines.Bytes(), 0o600))
	b.SetBytes(int64(lines.Len()))
	b.ReportAllocs()
	for b.Loop() {
		_, out, errOut := runWeir(b, "policy", "diff", "--replay", file, shop, changed)
		require.Contains(b, out, "50000 of 100000 recorded", errOut)
	}
}
