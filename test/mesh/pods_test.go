package mesh

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/util/wait"
	"github.com/weirnet/weir/test/box"
)

const (
	port = 8080
	// secret begins each question, so that a capture can find it.
	secret = "topsecret "
)

var networks = []string{"tcp", "udp"}

// pod answers each line or datagram on port 8080 with its id. Addresses has IPv4 first.
type pod struct {
	*lab.AttachedPod
	id   string // shop/web@east
	node *box.Box
	stop func()

	mu    sync.Mutex
	heard map[string]bool // what the questions said after the secret
}

// run does the work of the scheduler and the kubelet for a new pod, such as "shop/web" with "app=web,k=v".
func (c *cluster) run(node int, key, podLabels string) *pod {
	c.t.Helper()
	p := c.prepare(node, key, podLabels)
	c.attach(p)
	c.do(http.MethodPatch, p.path()+"/status",
		fmt.Sprintf("status: {phase: Running, podIP: %q, podIPs: [{ip: %[1]q}, {ip: %q}]}", p.Addresses[0], p.Addresses[1]))
	return p
}

// prepare makes a pod that has no network yet.
func (c *cluster) prepare(node int, key, podLabels string) *pod {
	c.t.Helper()
	namespace, name, _ := strings.Cut(key, "/")
	set, err := labels.ConvertSelectorToLabelsMap(podLabels)
	require.NoError(c.t, err)
	c.apply(fmt.Sprintf("{apiVersion: v1, kind: Namespace, metadata: {name: %s}}", namespace))

	var created metav1.PartialObjectMetadata
	answer := c.do(http.MethodPost, "/api/v1/namespaces/"+namespace+"/pods", fmt.Sprintf(`{metadata: {name: %s, labels: %s},
  spec: {nodeName: %s, containers: [{name: c, image: i, ports: [{name: http, containerPort: %d}]}]}}`, name, asJSON(set), c.specs[node].Name, port))
	require.NoError(c.t, json.Unmarshal([]byte(answer), &created))

	p := &pod{id: key + "@" + c.name, node: c.nodes[node]}
	p.AttachedPod, err = p.node.PreparePod(lab.Pod{Namespace: namespace, Name: name, UID: string(created.UID)})
	require.NoError(c.t, err)
	p.serve(c.t)
	return p
}

// attach repeats the ADD while the agent lacks the Pod object.
func (c *cluster) attach(p *pod) {
	c.t.Helper()
	eventually(c.t, func() error { return p.node.Attach(c.t.Context(), p.AttachedPod) })
}

func (c *cluster) remove(p *pod) {
	c.t.Helper()
	p.stop()
	require.NoError(c.t, p.node.DelPod(c.t.Context(), p.Key()))
	c.delete(p.path())
}

func (p *pod) path() string { return "/api/v1/namespaces/" + p.Namespace + "/pods/" + p.Name }

func (p *pod) serve(t testing.TB) {
	p.heard = map[string]bool{}
	var tcp net.Listener
	var udp net.PacketConn
	require.NoError(t, p.Netns.Do(func() (err error) {
		address := fmt.Sprintf("[::]:%d", port)
		if tcp, err = net.Listen("tcp", address); err == nil {
			udp, err = net.ListenPacket("udp", address)
		}
		return err
	}))

	ctx, cancel := context.WithCancel(context.Background())
	var serving sync.WaitGroup
	p.stop = sync.OnceFunc(func() {
		cancel()
		assert.NoError(t, errors.Join(tcp.Close(), udp.Close()))
		serving.Wait()
	})
	t.Cleanup(p.stop)

	serving.Go(func() {
		for conn, err := tcp.Accept(); err == nil; conn, err = tcp.Accept() {
			serving.Go(func() { p.serveLines(ctx, conn) })
		}
	})
	serving.Go(func() {
		buffer := make([]byte, 2048)
		for n, from, err := udp.ReadFrom(buffer); err == nil; n, from, err = udp.ReadFrom(buffer) {
			_, _ = udp.WriteTo(p.answer(string(buffer[:n])), from) // the client notices
		}
	})
}

func (p *pod) serveLines(ctx context.Context, conn net.Conn) {
	end := func() { _ = conn.Close() }
	defer end()
	defer context.AfterFunc(ctx, end)()
	for lines := bufio.NewScanner(conn); lines.Scan(); {
		_, _ = conn.Write(p.answer(lines.Text())) // the client notices
	}
}

func (p *pod) answer(question string) []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.heard[strings.TrimSpace(strings.TrimPrefix(question, secret))] = true
	return []byte(p.id + "\n")
}

// callers returns the ids of the pods from which a question has ever arrived.
func (p *pod) callers() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Sorted(maps.Keys(p.heard))
}

// exchange sends one question on a connection, and returns the id of the pod that answers.
func exchange(conn net.Conn, caller string, limit time.Duration) (string, error) {
	if err := conn.SetDeadline(time.Now().Add(limit)); err != nil {
		return "", err
	}
	if _, err := conn.Write([]byte(secret + caller + "\n")); err != nil {
		return "", err
	}
	answer, err := bufio.NewReaderSize(conn, 256).ReadString('\n')
	return strings.TrimSpace(answer), err
}

// ask returns the id of the pod that answers a new connection within a second or two.
func ask(from lab.Netns, network string, to netip.AddrPort) (string, error) {
	return askAs("somebody", from, network, to)
}

func askAs(caller string, from lab.Netns, network string, to netip.AddrPort) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	conn, err := from.Dial(ctx, network, to.String())
	if err != nil {
		return "", err
	}
	defer func() { _ = conn.Close() }()
	return exchange(conn, caller, time.Second)
}

// ways is the number of protocols times that of families.
const ways = 4

// openWays tries each protocol in each family at once, and counts those that the pod has answered.
func openWays(from, to *pod) (open int) {
	answers := make(chan string, ways)
	for _, a := range to.Addresses {
		for _, network := range networks {
			go func() {
				id, _ := askAs(from.id, from.Netns, network, netip.AddrPortFrom(a, port))
				answers <- id
			}()
		}
	}

	for range ways {
		if <-answers == to.id {
			open++
		}
	}
	return open
}

func awaitWays(t testing.TB, from, to *pod, want int) {
	t.Helper()
	eventually(t, func() error {
		if open := openWays(from, to); open != want {
			return fmt.Errorf("%s reaches %s in %d of %d ways", from.id, to.id, open, ways)
		}
		return nil
	})
}

func awaitOpen(t testing.TB, from, to *pod) {
	t.Helper()
	awaitWays(t, from, to, ways)
}

func awaitClosed(t testing.TB, from, to *pod) {
	t.Helper()
	awaitWays(t, from, to, 0)
}

// stream asks again and again on one connection in each way, until the test ends or stop is called. The
// test fails if a question stays without an answer. Each is awaited, so that no buffer can overflow.
func stream(t testing.TB, from, to *pod) (stop func()) {
	t.Helper()
	awaitOpen(t, from, to)
	ctx, cancel := context.WithCancel(context.Background())
	var asking sync.WaitGroup
	stop = sync.OnceFunc(func() {
		cancel()
		asking.Wait()
	})
	t.Cleanup(stop)

	for _, a := range to.Addresses {
		for _, network := range networks {
			conn, err := from.Netns.Dial(t.Context(), network, netip.AddrPortFrom(a, port).String())
			require.NoError(t, err)
			asking.Go(func() {
				defer func() { _ = conn.Close() }()
				for running := true; running; {
					running = wait.Sleep(ctx, 20*time.Millisecond)
					if _, err := exchange(conn, from.id, 30*time.Second); !assert.NoError(t, err, "%s to %s", from.id, to.id) {
						return
					}
				}
			})
		}
	}
	return stop
}

// chatter sends datagrams to addresses whatever happens, until the test ends or stop is called.
func chatter(t testing.TB, from *pod, to ...netip.Addr) (stop func()) {
	var conn *net.UDPConn
	require.NoError(t, from.Netns.Do(func() (err error) {
		conn, err = net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv6unspecified})
		return err
	}))

	ctx, cancel := context.WithCancel(context.Background())
	var sending sync.WaitGroup
	sending.Go(func() {
		for wait.Sleep(ctx, 10*time.Millisecond) {
			for _, a := range to {
				_, _ = conn.WriteToUDPAddrPort([]byte(secret+from.id), netip.AddrPortFrom(a, port)) // the pod may have no network yet
			}
		}
	})
	stop = sync.OnceFunc(func() {
		cancel()
		sending.Wait()
		assert.NoError(t, conn.Close())
	})
	t.Cleanup(stop)
	return stop
}
