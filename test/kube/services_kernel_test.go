//go:build kube

package kube

import (
	"encoding/json"
	"net"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/miekg/dns"
	"github.com/stretchr/testify/require"
)

// leftOut are the specs of Services that cannot run here, with the reasons.
var leftOut = map[string]string{
	"should work after restarting kube-proxy": "it needs SSH, and kube-proxy",
	"should work after restarting apiserver":  "it needs SSH",
}

func TestServiceSpecs(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "./programs.sh", "services").CombinedOutput()
	require.NoError(t, err, "%s", out)
	more := extras{
		programs: "agnhost-services=/agnhost dash=/bin/sh bash curl wget nc.openbsd=/bin/nc",
		evicts:   true,
	}
	if os.Getenv("ROUTING") != "native" {
		more = ordinaryNetwork(more)
	}
	c := startSeveral(t, 3, os.Getenv("ROUTING"), more) // one spec needs three
	c.serveNames()
	focus, skip, specs := os.Getenv("FOCUS"), []string{}, 0
	if focus == "" {
		specs = 51 - len(leftOut)
	}
	for name, reason := range leftOut {
		t.Logf("left out: %s, because %s", name, reason)
		skip = append(skip, regexp.QuoteMeta(name))
	}
	c.runSuite("services.test", `\[sig-network\] Services .*`+focus, strings.Join(skip, "|"), specs)
	t.Log(c.must("bin/weir status --all-nodes"))
	c.uninstall()
}

// serveNames stands in for CoreDNS. It runs on the router, behind the cluster IP that the kubelets give to pods.
func (c *cluster) serveNames() {
	server := &dns.Server{Handler: dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
		answer := new(dns.Msg).SetReply(query)
		var found bool
		if answer.Answer, found = c.lookUp(query.Question[0]); !found {
			answer.Rcode = dns.RcodeNameError
		}
		answer.RecursionAvailable = true
		_ = w.WriteMsg(answer) // the client asks again
	})}
	var err error
	c.outside.Do(c.t, func() { server.PacketConn, err = net.ListenPacket("udp", "192.0.2.1:53") })
	require.NoError(c.t, err)
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.ActivateAndServe() }) // it ends with the socket
	c.t.Cleanup(func() { server.PacketConn.Close(); serving.Wait() })
	c.Apply(`{apiVersion: v1, kind: Service, metadata: {name: dns}, spec: {clusterIP: 10.96.0.10, ports: [{port: 53, protocol: UDP}]}}
---
{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: dns, labels: {kubernetes.io/service-name: dns}},
  addressType: IPv4, endpoints: [{addresses: [192.0.2.1]}], ports: [{name: "", port: 53, protocol: UDP}]}`)
}

// lookUp answers for NAME.NAMESPACE.svc.cluster.local, with IPv4 addresses only.
func (c *cluster) lookUp(q dns.Question) (records []dns.RR, found bool) {
	labels := dns.SplitDomainName(strings.TrimSuffix(q.Name, "svc.cluster.local."))
	if len(labels) != 2 {
		return nil, false
	}
	var service struct {
		Spec struct{ ClusterIP, ExternalName string }
	}
	code, text := c.Do(http.MethodGet, "/api/v1/namespaces/"+labels[1]+"/services/"+labels[0], "")
	if code != http.StatusOK || json.Unmarshal([]byte(text), &service) != nil {
		return nil, false
	}
	if alias := service.Spec.ExternalName; alias != "" {
		records, _ = c.lookUp(dns.Question{Name: dns.Fqdn(alias), Qtype: q.Qtype})
		return append([]dns.RR{&dns.CNAME{Hdr: dns.RR_Header{Name: q.Name, Rrtype: dns.TypeCNAME, Class: dns.ClassINET}, Target: dns.Fqdn(alias)}}, records...), true
	}
	if ip := net.ParseIP(service.Spec.ClusterIP).To4(); ip != nil && q.Qtype == dns.TypeA {
		records = append(records, &dns.A{Hdr: dns.RR_Header{Name: q.Name, Rrtype: dns.TypeA, Class: dns.ClassINET}, A: ip})
	}
	return records, true
}
