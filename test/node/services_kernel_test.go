package node

import (
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/test/box"
)

// echoed sends size bytes over a new connection and reads the echo.
func echoed(ns lab.Netns, network string, to netip.AddrPort, size int) error {
	return ns.Do(func() error {
		conn, err := net.DialTimeout(network, to.String(), 5*time.Second)
		if err != nil {
			return err
		}
		defer conn.Close()
		conn.SetDeadline(time.Now().Add(5 * time.Second))
		if _, err = conn.Write(make([]byte, size)); err == nil {
			_, err = conn.Read(make([]byte, size))
		}
		return err
	})
}

// checksumInSoftware does the same as "ethtool -K LINK tx off".
func checksumInSoftware(link string) error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	request := struct {
		name  [unix.IFNAMSIZ]byte
		value *[2]uint32
		_     [16]byte
	}{value: &[2]uint32{unix.ETHTOOL_STXCSUM, 0}}
	copy(request.name[:], link)
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.SIOCETHTOOL, uintptr(unsafe.Pointer(&request))); errno != 0 {
		return errno
	}
	return nil
}

func TestAServiceFollowsItsBackendsAndOutlivesTheAgent(t *testing.T) {
	page, err := os.ReadFile("../../docs/services.md")
	require.NoError(t, err)
	_, service, _ := strings.Cut(string(page), "test="+t.Name()+"\n")
	service, _, _ = strings.Cut(service, "```")
	pods := func(webLabels string) string {
		return box.PodYAML("x", "web", webLabels, "http=8080") + box.PodYAML("x", "next", "app=web", "http=8081") +
			box.PodYAML("x", "client", "role=client", "") + box.PodYAML("x", "stranger", "", "")
	}
	ports := []lab.Port{{Proto: types.ProtoTCP, Port: 8080}, {Proto: types.ProtoUDP, Port: 5353}}
	b := box.Start(t, box.Options{BPFRoot: testutils.Kernel(t).BPFRoot, AgentFlags: []string{"--service-cidrs=10.96.0.0/16,fd00:96::/112"},
		Files: map[string]string{"service.yaml": service, "pods.yaml": pods("app=web"), "policy.yaml": webOnly},
		Hosts: []lab.Host{{Name: "far", Addresses: []netip.Addr{netip.MustParseAddr("203.0.113.9"), netip.MustParseAddr("2001:db8::9")}}}})
	client, stranger := b.Add(lab.Pod{Namespace: "x", Name: "client"}), b.Add(lab.Pod{Namespace: "x", Name: "stranger"})
	clusterIPs := []netip.Addr{netip.MustParseAddr("10.96.0.10"), netip.MustParseAddr("fd00:96::10")}
	backends := func(n int) {
		t.Helper()
		b.Eventually("the backends are written", func() bool {
			s, err := b.Agent.Service(t.Context(), "x", "web")
			return err == nil && len(s.Frontends) == 4 && len(s.Frontends[0].Backends) == n
		})
	}
	answers := func(from *lab.AttachedPod, tcp, udp error) {
		t.Helper()
		for _, a := range clusterIPs {
			require.ErrorIs(t, echoed(from.Netns, "tcp", netip.AddrPortFrom(a, 80), 8000), tcp, "TCP to %s", a)
			require.ErrorIs(t, echoed(from.Netns, "udp", netip.AddrPortFrom(a, 53), 10), udp, "UDP to %s", a)
			if udp == nil {
				require.NoError(t, echoed(from.Netns, "udp", netip.AddrPortFrom(a, 53), 4000), "fragments to %s", a)
			}
		}
	}
	backends(0)
	answers(client, syscall.ECONNREFUSED, syscall.ECONNREFUSED)

	web := b.Add(lab.Pod{Namespace: "x", Name: "web", Ports: ports})
	backends(1)
	answers(client, nil, nil)
	answers(web, nil, nil) // B23: its policy allows only the client
	events := follow(t, b)
	var talks []func() (int, error)
	for i, a := range clusterIPs {
		require.Error(t, b.Try(stranger.Netns, stranger.Addresses[i], a, http80))
		talks = append(talks, talk(t, client.Netns, netip.AddrPortFrom(a, 80)))
	}
	// The ring is polled, so the refusals from before the backend came may still arrive.
	denied := slices.DeleteFunc(denialsOf(events(), types.ProtoTCP), func(e gen.Event) bool {
		f, _ := lab.FlowOf(e)
		return e.Reason == "no-service-backend" && slices.Contains(client.Addresses, f.Src.Addr())
	})
	require.NotEmpty(t, denied)
	for _, e := range denied {
		require.EqualValues(t, 8080, e.Destination.Port, e.Reason)
	}
	for words, want := range map[string]string{
		"list":      `x/web +dns +\[fd00:96::10\]:53/UDP +1/1`,
		"get x/web": `10.96.0.10:80/TCP +` + web.Addresses[0].String() + `:8080 +x/web +in use`,
		"get x/no":  `there is no Service "x/no"`,
	} {
		_, out := weirIn(t, b, strings.Fields("service "+words)...)
		require.Regexp(t, want, out)
	}

	// The second backend has no policy and no UDP server. The first one leaves while no agent runs.
	next := b.Add(lab.Pod{Namespace: "x", Name: "next", Ports: []lab.Port{{Proto: types.ProtoTCP, Port: 8081}}})
	backends(2)
	quit, failed := make(chan struct{}), make(chan error, 1)
	go func() {
		var err error
		for i := 0; err == nil && t.Context().Err() == nil; i++ {
			select {
			case <-quit:
				failed <- nil
				return
			case <-time.After(5 * time.Millisecond):
				err = echoed(client.Netns, "tcp", netip.AddrPortFrom(clusterIPs[i%2], 80), 1)
			}
		}
		failed <- err
	}()
	require.NoError(t, b.KillAgent())
	b.Write("pods.yaml", pods(""))
	restart(t, b)
	backends(1)
	close(quit)
	require.NoError(t, <-failed, "a new connection during the restart")
	answers(stranger, nil, syscall.ECONNREFUSED)
	require.NoError(t, b.DelPod(t.Context(), next.Key()))
	backends(0)

	// B31: without offloads the node finishes the partial checksums, and the host checks them.
	far, slices := b.Record.Hosts[0], ""
	b.Serve(far.Netns, ports...)
	for i, family := range []string{"4", "6"} {
		slices += "---\n{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, addressType: IPv" + family +
			", metadata: {name: v" + family + ", namespace: x, labels: {kubernetes.io/service-name: web}}, endpoints: [{addresses: [\"" +
			far.Addresses[i].String() + "\"]}], ports: [{name: http, port: 8080}, {name: dns, port: 5353, protocol: UDP}]}\n"
	}
	b.Write("service.yaml", service+"  type: NodePort\n"+slices)
	backends(1)
	warned(t, b, "service-incomplete", "need kube-proxy")
	answers(client, nil, nil)
	require.NoError(t, b.Node().Do(func() error { return checksumInSoftware("out0") }))
	answers(client, nil, nil)

	for _, stop := range talks {
		words, err := stop()
		require.NoError(t, err, "the connection to the first backend")
		require.Positive(t, words)
	}
	b.Remove("service.yaml")
	notWarned(t, b, "service-incomplete")
	require.Error(t, b.Try(client.Netns, client.Addresses[0], clusterIPs[0], http80))
}
