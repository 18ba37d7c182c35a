package loader

import (
	"bytes"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/cilium/ebpf"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/testutils"
)

// counted is a shape of a kind with one hook and without constants: testdata/counter.
var counted = Shape{Kind: Kind{Source: "bpf_counter.c", Hooks: []Hook{{Name: "to", Body: "weir_count"}}}, IPv4: true}

func bodyPins() []string { return []string{pod.Hooks[0].Name, pod.Hooks[1].Name} }

// twoKinds is a folder of sources with a pod's object and a counter, of which
// DEBUG makes version 1. The version without it can be chosen.
func twoKinds(t testing.TB, version int) fs.FS {
	t.Helper()
	sources := fstest.MapFS{}
	for _, file := range []string{"small/bpf_lxc.c", "counter/bpf_counter.c"} {
		data, err := os.ReadFile(filepath.Join("testdata", file))
		if err != nil {
			t.Fatal(err)
		}
		data = bytes.Replace(data, []byte("VERSION 0"), fmt.Appendf(nil, "VERSION %d", version), 1)
		sources[filepath.Base(file)] = &fstest.MapFile{Data: data}
	}
	return sources
}

// device is a link whose other end is in a namespace of its own.
type device struct {
	index int
	peer  *testutils.Netns
}

func newDevice(t testing.TB) device {
	t.Helper()
	peer := testutils.NewNetns(t)
	link := testutils.VethPair(t, "counted", peer, "eth0")
	if err := netlink.AddrAdd(link, &netlink.Addr{IPNet: &net.IPNet{IP: net.IPv4(10, 9, 0, 1), Mask: net.CIDRMask(24, 32)}}); err != nil {
		t.Fatal(err)
	}
	if err := netlink.NeighAdd(&netlink.Neigh{LinkIndex: link.Attrs().Index, IP: net.IPv4(10, 9, 0, 2), State: netlink.NUD_PERMANENT,
		HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, 2}}); err != nil {
		t.Fatal(err)
	}
	return device{link.Attrs().Index, peer}
}

// sendDuring sends packets out of the device: at least one before work, one after it,
// and all the time between.
func (d device) sendDuring(t testing.TB, work func()) (sent uint64) {
	t.Helper()
	sock, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0) // in the namespace of now, whatever thread sends
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(sock)
	send := func() {
		if err := unix.Sendto(sock, []byte("x"), 0, &unix.SockaddrInet4{Port: 9, Addr: [4]byte{10, 9, 0, 2}}); err != nil {
			t.Error(err)
		}
		sent++
	}
	send()
	stop, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		for {
			select {
			case <-stop:
				return
			default:
				send()
			}
		}
	}()
	work()
	close(stop)
	<-done
	send()
	return sent
}

// lives begins one loader after the other over the same state, pins and maps.
type lives struct {
	*testing.T
	cfg  Config
	log  *bytes.Buffer
	seen *ebpf.Map // packets by version of the counter
}

func newLives(t *testing.T, env *testutils.Env) lives {
	t.Helper()
	log := &bytes.Buffer{}
	seen, err := ebpf.NewMap(&ebpf.MapSpec{Name: "weir_seen", Type: ebpf.Array, KeySize: 4, ValueSize: 8, MaxEntries: 3})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { seen.Close() })
	return lives{t, Config{
		StateDir: t.TempDir(), Root: openRoot(t, env), Logger: slog.New(slog.NewTextHandler(log, nil)),
		Maps: map[string]*ebpf.Map{"weir_marker": newMarker(t, 100), "weir_seen": seen},
	}, log, seen}
}

func (l lives) begin(version int) *Loader {
	l.Helper()
	l.cfg.Sources = twoKinds(l, version)
	loader, err := New(l.cfg)
	if err != nil {
		l.Fatal(err)
	}
	l.Cleanup(func() { loader.Close() })
	return loader
}

func (l lives) compiles() int { return strings.Count(l.log.String(), "Compiled new BPF template") }

// counter returns the program of a counter's shape.
func (l lives) counter(from *Loader, shape Shape) Program {
	l.Helper()
	programs, err := from.Shared(l.Context(), shape)
	if err != nil || len(programs) != 1 {
		l.Fatalf("programs %v, %v", programs, err)
	}
	return programs["to"]
}

func TestOneLoaderHasObjectsOfTwoKindsAndMakesEachOnce(t *testing.T) {
	l := newLives(t, testutils.Kernel(t, testutils.Tool("clang-19")))
	first := l.begin(0)
	if p := load(t, life{Loader: first}, 1); run(t, p.From) != 101 {
		t.Error("the pod's program does not reach its body")
	}
	current := l.counter(first, counted).ID()
	if again := l.counter(first, counted); again.ID() != current || l.compiles() != 2 {
		t.Errorf("asked twice: programs %d and %d; %d compiles for two kinds", current, again.ID(), l.compiles())
	}
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	if again := l.counter(l.begin(0), counted); again.ID() != current || l.compiles() != 2 {
		t.Errorf("after a restart: program %d, was %d; %d compiles", again.ID(), current, l.compiles())
	}
}

// Every packet meets exactly one version, while the loader replaces a program by one
// of another shape, and the loader after it by one of new sources.
func TestASharedProgramIsReplacedUnderTrafficWithoutAGap(t *testing.T) {
	l := newLives(t, testutils.Kernel(t, testutils.Tool("clang-19")))
	d := newDevice(t)
	attachTo := func(p Program) {
		t.Helper()
		if err := attach.Attach(d.index, nil, p); err != nil {
			t.Fatal(err)
		}
		if runs, err := attach.Query(d.index); err != nil || runs != (attach.Attached{To: p.ID()}) {
			t.Errorf("attached %d, found %+v, %v", p.ID(), runs, err)
		}
	}
	first := l.begin(0)
	attachTo(l.counter(first, counted))
	debug := counted
	debug.Debug = true
	sent := d.sendDuring(t, func() { attachTo(l.counter(first, debug)) })
	if err := first.Close(); err != nil { // the agent ends, the program stays
		t.Fatal(err)
	}
	second := l.begin(2)
	sent += d.sendDuring(t, func() { attachTo(l.counter(second, counted)) })

	var total uint64
	for version := range uint32(3) {
		var n uint64
		if err := l.seen.Lookup(version, &n); err != nil || n == 0 {
			t.Errorf("version %d saw %d packets, %v", version, n, err)
		}
		total += n
	}
	if total != sent {
		t.Errorf("%d packets were sent, the programs saw %d", sent, total)
	}
	if n, err := second.ReleaseRetired(t.Context()); n != 2 || err != nil {
		t.Errorf("released %d former shapes, %v", n, err)
	}
	if names := pinnedShapes(t, l.cfg.Root); len(names) != 1 {
		t.Errorf("pinned: %v", names)
	}
}

func TestAnObjectOfAnotherKindIsBuiltIn(t *testing.T) {
	l := newLives(t, testutils.Kernel(t, testutils.Tool("clang-19")))
	dir := filepath.Join(t.TempDir(), "objects")
	if _, err := BuildObjects(t.Context(), Build{Sources: twoKinds(t, 0), Dir: dir, Logger: l.cfg.Logger}, []Shape{v4, counted}); err != nil {
		t.Fatal(err)
	}
	l.cfg.Objects, l.cfg.Clang = os.DirFS(filepath.Dir(dir)), "/nowhere/clang"
	l.counter(l.begin(0), counted)
}
