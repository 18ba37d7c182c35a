package l7

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/miekg/dns"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

// movingZone answers each query with one site, unless it has an error code.
type movingZone struct{ site, rcode atomic.Int32 }

func (z *movingZone) ServeDNS(w dns.ResponseWriter, query *dns.Msg) {
	answer := new(dns.Msg).SetRcode(query, int(z.rcode.Load()))
	if answer.Rcode == dns.RcodeSuccess {
		record, _ := dns.NewRR(fmt.Sprintln(query.Question[0].Name, "1 A", site(int(z.site.Load()), 0)))
		answer.Answer = []dns.RR{record}
	}
	_ = w.WriteMsg(answer)
}

func TestAnIdlePodKeepsItsLatestAnswer(t *testing.T) {
	env := testutils.Kernel(t, testutils.Tool("ip"))
	l := &tenantsLab{}
	l.Box = box.Start(t, box.Options{
		BPFRoot:    env.BPFRoot,
		Hosts:      []lab.Host{{Name: "outside", Addresses: addrs("203.0.113.10", "2001:db8::10")}},
		Files:      map[string]string{"rules.yaml": tenantPolicy("a", "web", toClusterDNS)},
		AgentFlags: []string{"--dns-min-ttl=1s"},
	})
	routeSites(t, l.Box)
	serve(t, l.Record.Hosts[0].Netns, 81)
	l.client, l.dns = l.addPod("a", "web", "app=web"), l.addPod("kube-system", "dns", "app=dns")
	replica := l.addPod("a", "replica", "app=web")

	var zone movingZone
	server := &dns.Server{Handler: &zone}
	require.NoError(t, l.dns.Netns.Do(func() (err error) {
		server.PacketConn, err = net.ListenPacket("udp", ":5353")
		return err
	}))
	go func() { _ = server.ActivateAndServe() }()
	t.Cleanup(func() { _ = server.Shutdown() })
	l.InForce(1)
	l.awaitAnswers(t)

	const steady, moving = 2, 4
	ask := func(name int, rcode int32) netip.Addr {
		zone.rcode.Store(rcode)
		next := site(int(zone.site.Add(1)), 0)
		_, err := resolve(l.client, "udp", netip.AddrPortFrom(l.dns.Addresses[0], 5353), siteName(name), 0)
		require.Equal(t, rcode == dns.RcodeSuccess, err == nil, err)
		return next
	}

	// When the former address closes, the earlier answer would have expired too.
	kept := ask(steady, dns.RcodeSuccess)
	ask(steady, dns.RcodeServerFailure)
	former, latest := ask(moving, dns.RcodeSuccess), ask(moving, dns.RcodeSuccess)
	l.awaitClosed(t, former)
	requireOpen(t, l.client, kept, latest)
	requireClosed(t, replica, kept)
	require.Regexp(t, `next-lookup .* a/web`, l.weir(t, "fqdn get "+kept.String(), 0))

	ask(moving, dns.RcodeNameError)
	l.awaitClosed(t, latest)

	l.Write("rules.yaml", strings.Replace(tenantPolicy("a", "web", toClusterDNS), `"*.ok.test"`, "other.test", 1))
	until(t, "the policy has changed", func() bool { return strings.Contains(l.weir(t, "fqdn list", 0), "other.test") })
	l.Settle()
	requireClosed(t, l.client, kept)
}
