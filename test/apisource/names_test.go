package apisource

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// lookups lets a pod with DNS rules ask 20 times a second. Each query must get its answer. It is
// the last step, because the node keeps the programs for the proxy.
func (c *cluster) lookups() {
	site, pod := outside[2].Addresses, c.run(c.n1, "curious", "curious", "")
	c.n1.Serve(c.host, tcp80...)
	go dns.ActivateAndServe(nil, c.udp(c.target, 0, 53), dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
		q := query.Question[0]
		record, _ := dns.NewRR(fmt.Sprint(q.Name, " 3600 ", dns.Type(q.Qtype), " ", site[q.Qtype/dns.TypeAAAA]))
		answer := new(dns.Msg).SetReply(query)
		answer.Answer = []dns.RR{record}
		w.WriteMsg(answer)
	}))
	c.createCNP("names", "curious", `egress: [{toFQDNs: [{matchName: site.test}]},
  {toEndpoints: [{}], toPorts: [{ports: [{port: "53"}], rules: {dns: [{matchName: site.test}]}}]}]`)
	ask := func(name string, kind uint16) (rcode int) {
		assert.NoError(c.t, pod.Netns.Do(func() error {
			answer, _, err := (&dns.Client{Timeout: patience}).Exchange(new(dns.Msg).SetQuestion(name, kind), net.JoinHostPort(c.target.Addresses[0].String(), "53"))
			if err == nil {
				rcode = answer.Rcode
			}
			return err
		}))
		return rcode
	}
	c.await("the proxy runs", func() bool { return !strings.Contains(c.status(), "may be refused") })
	ask("site.test.", dns.TypeA)

	ctx, cancel := context.WithCancel(c.t.Context())
	var loop sync.WaitGroup
	loop.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
			assert.Equal(c.t, []int{dns.RcodeSuccess, dns.RcodeRefused}, []int{ask("site.test.", dns.TypeA), ask("other.test.", dns.TypeA)})
		}
	})
	defer loop.Wait()
	defer cancel()
	require.NoError(c.t, c.n1.KillAgent()) // first, so that it saves no objects for a start without the server
	c.api.Stop()
	require.NoError(c.t, c.n1.StartAgent())
	c.awaitStatus("start: waiting for the Kubernetes API server")
	require.False(c.t, reaches(pod, site[1]))
	ask("site.test.", dns.TypeAAAA)
	c.awaitOpen("the old and the new address of a name are open", pod, site)
	c.api.Resume()
	c.awaitCurrent()
}
