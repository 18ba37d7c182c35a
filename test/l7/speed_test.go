package l7

import (
	"context"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/proxy/socket"
)

const (
	speedHTTP, speedGRPC, speedDNS = 8080, 8081, 5301
	speedServers                   = "WEIR_SPEED_SERVERS"
	speedRules                     = `  egress:
  - toEndpoints: [{matchLabels: {pod: dns}}]
    toPorts:
    - ports: [{port: "8080", protocol: TCP}, {port: "8081", protocol: TCP}]
      rules: {http: [{method: GET, path: /ok/.*}, {method: POST, path: /grpc.health.v1.Health/.*}]}
`
)

// init turns a child of the benchmark into the servers. They need a process of their own, as
// a pod has: within one process, a direct round trip would wake no other thread.
func init() {
	if os.Getenv(speedServers) == "" {
		return
	}
	listen := func(port int) net.Listener {
		l, err := net.ListenTCP("tcp", &net.TCPAddr{Port: port})
		if err != nil {
			log.Fatal(err)
		}
		return l
	}
	udp, err := net.ListenUDP("udp", &net.UDPAddr{Port: speedDNS})
	if err != nil {
		log.Fatal(err)
	}
	addr := site(1, 0).AsSlice()
	dns.HandleFunc(".", func(w dns.ResponseWriter, query *dns.Msg) {
		answer := new(dns.Msg).SetReply(query)
		answer.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: query.Question[0].Name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: 60}, A: addr}}
		w.WriteMsg(answer)
	})
	go dns.ActivateAndServe(nil, udp, nil)
	go (&dns.Server{Listener: listen(speedDNS), MaxTCPQueries: -1}).ActivateAndServe()
	rpc := grpc.NewServer()
	grpc_health_v1.RegisterHealthServer(rpc, health.NewServer())
	go rpc.Serve(listen(speedGRPC))
	go http.Serve(listen(speedHTTP), http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "hello") }))
	io.Copy(io.Discard, os.Stdin)
	os.Exit(0)
}

func (l *namesLab) startSpeedServers(b *testing.B) {
	servers := exec.Command("/proc/self/exe")
	servers.Env, servers.Stderr = append(os.Environ(), speedServers+"=1"), os.Stderr
	stop, err := servers.StdinPipe()
	require.NoError(b, err)
	require.NoError(b, l.dns.Netns.Do(servers.Start))
	b.Cleanup(func() { stop.Close(); servers.Wait() })
	eventually(b, func() error { return http1.once(l.client.Netns, at(l.dns, 0, speedHTTP), "ok") })
}

// A speedClient returns a function that makes one round trip on a connection.
type speedClient func(*testing.B, net.Conn) func() error

func speedOfHTTP(_ *testing.B, c net.Conn) func() error {
	client := &http.Client{Transport: &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return c, nil }}}
	return func() error { _, err := bodyOf(client.Get("http://server/ok/x")); return err }
}

func speedOfGRPC(b *testing.B, c net.Conn) func() error {
	conn, err := grpc.NewClient("passthrough:///server", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return c, nil }))
	require.NoError(b, err)
	b.Cleanup(func() { conn.Close() })
	client := grpc_health_v1.NewHealthClient(conn)
	return func() error { _, err := client.Check(b.Context(), &grpc_health_v1.HealthCheckRequest{}); return err }
}

func speedOfDNS(_ *testing.B, c net.Conn) func() error {
	name, client, conn := siteName(1), &dns.Client{Timeout: time.Second}, &dns.Conn{Conn: c}
	return func() error {
		answer, _, err := client.ExchangeWithConn(new(dns.Msg).SetQuestion(name, dns.TypeA), conn)
		if err == nil && len(answer.Answer) == 0 {
			return errForbidden
		}
		return err
	}
}

// compareSpeed measures a pod without L7 rules and a pod with them. Both ask the same servers.
func (l *namesLab) compareSpeed(b *testing.B) {
	pods := []*lab.AttachedPod{l.neighbour, l.client}
	for _, row := range []struct {
		name, network string
		port          uint16
		client        speedClient
	}{
		{"HTTP", "tcp", speedHTTP, speedOfHTTP},
		{"gRPC", "tcp", speedGRPC, speedOfGRPC},
		{"DNS-UDP", "udp", speedDNS, speedOfDNS},
		{"DNS-TCP", "tcp", speedDNS, speedOfDNS},
		{"dnsmasq", "udp", 53, speedOfDNS},
	} {
		open := func(b *testing.B, pod int) func() error {
			return row.client(b, connect(b, pods[pod].Netns, row.network, at(l.dns, 0, row.port)))
		}
		b.Run("latency/"+row.name, func(b *testing.B) {
			relayed := throughRelay(b, l.neighbour.Netns, connect(b, l.neighbour.Netns, row.network, at(l.dns, 0, row.port)))
			ask := []func() error{open(b, 0), open(b, 1), row.client(b, relayed)}
			var times [3][]time.Duration
			for n := range 9000 {
				way, start := n/100%3, time.Now() // in turn, so that all meet the same load
				require.NoError(b, ask[way]())
				times[way] = append(times[way], time.Since(start))
			}
			direct := reportTimes(b, "direct", times[0])
			b.ReportMetric(reportTimes(b, "proxy", times[1])/direct, "x-direct")
			b.ReportMetric(reportTimes(b, "relay", times[2])/direct, "x-direct-of-relay")
		})
		b.Run("40-clients/"+row.name, func(b *testing.B) {
			var failed atomic.Int64
			for pod, name := range []string{"direct", "proxy"} {
				var clients sync.WaitGroup
				var answered atomic.Int64
				start := time.Now()
				for range 40 {
					ask := open(b, pod)
					clients.Go(func() {
						for time.Since(start) < time.Second {
							if ask() == nil {
								answered.Add(1)
							} else {
								failed.Add(1)
							}
						}
					})
				}
				clients.Wait()
				b.ReportMetric(float64(answered.Load())/time.Since(start).Seconds(), name+"/s")
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(float64(failed.Load()), "lost")
		})
	}
}

// measureQueryRate keeps 40 queries for 100 names outstanding on one socket, as dnsperf does.
// It fails if one is lost.
func (l *namesLab) measureQueryRate(b *testing.B) {
	const total, outstanding = 50_000, 40
	var queries [100][]byte
	for n := range queries {
		queries[n], _ = new(dns.Msg).SetQuestion(siteName(n), dns.TypeA).Pack()
	}
	for name, pod := range map[string]*lab.AttachedPod{"direct": l.neighbour, "proxy": l.client} {
		c := socket.Quick(connect(b, pod.Netns, "udp", at(l.dns, 0, 53)))
		answer, start := make([]byte, 512), time.Now()
		for n := range total + outstanding {
			if n >= outstanding {
				if size, err := c.Read(answer); err != nil || answer[7] != 1 { // the number of records
					b.Fatalf("answer %d is %x: %v", n-outstanding, answer[:size], err)
				}
			}
			if n < total {
				c.Write(queries[n%len(queries)])
			}
		}
		b.ReportMetric(total/time.Since(start).Seconds(), name+"/s")
	}
	b.ReportMetric(0, "ns/op")
}
