package faults

import (
	"fmt"
	"maps"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/endpoint/regeneration"
	"github.com/weirnet/weir/pkg/util/fault"
)

// proxySteps are reached only on a node with a DNS rule.
var proxySteps = []string{"station redirect", "station fqdn", "rename run/state/l7sets.json", "rename run/proxy.netns"}

// usualSteps lists the steps with fault points that every node reaches; the other steps are listed
// with their stages. The stations packet and event are passed by the kernel, so they have none.
func usualSteps() []string {
	var steps []string
	for _, s := range regeneration.Stations() {
		if name := "station " + string(s); s != regeneration.StationPacket && s != regeneration.StationEvent && !slices.Contains(proxySteps, name) {
			steps = append(steps, name)
		}
	}
	for _, u := range regeneration.Teardown() {
		steps = append(steps, "undo "+string(u))
	}
	return append(steps, "ipcache write", "ipcache delete", "ipcache rejudge", "ipcache expel", "append data/identities.json", "rename data/identities.json",
		"rename run/state/endpoints/*/endpoint.json", "rename run/state/leases.json", "rename run/state/rules.json", "rename run/state/sysctls.json",
		"rename run/state/lost-events.json", "rename data/address-history.json",
		"rename data/settings/endpoints.json", "rename data/sources/*", "rename data/policies/*", "rename data/policies.copy/*",
		"rename data/sources/index.json", "rename data/policies.copy/index.json", "rename run/state/sources.json",
		"rename cni/*-weir.conflist", "rename run/deleteQueue/*", "rename run/state/shapes/*/record.json", "rename pins/shapes/*",
	)
}

func pointsOf(steps []string) (points []string) {
	for _, s := range steps {
		points = append(points, "before "+s, "after "+s)
	}
	return points
}

// mayFail reports whether a real error can occur at a point. Most steps have no effect if they
// fail; only those that are undone or repeated may fail after their work.
func mayFail(point string) bool {
	when, step, _ := strings.Cut(point, " ")
	if step == "station ready" || step == "ipcache rejudge" {
		return false
	}
	return when == "before" || changesVerdicts(step) && !strings.HasPrefix(step, "undo")
}

var changesVerdicts = regexp.MustCompile(`station (policy.swap|attach|expose)|ipcache |undo (endpoint map|link|programs|policy)`).MatchString

// ofClusters matches the points at which test/cluster kills. They pass here.
var ofClusters = regexp.MustCompile(`^\w+ (store|update|delete) `).Match

// ofTimers matches the points of the files that a timer or a stop writes, so that no scene can aim at them. They pass too.
var ofTimers = regexp.MustCompile(`/(history\.jsonl\.gz|api-server\.json\.gz|published-pods\.json|servers\.json)$`).Match

// varying matches the parts of a path that differ from run to run.
var varying = regexp.MustCompile(`[^/]*([0-9a-f]{12,}|\.yaml)[^/]*|\b[0-9]+\b`)

// trap is an armed point.
type trap struct {
	action     string // "kill", or an answer
	every, due int    // every is 0 for a trap that fires once
}

// points answers the processes of one node at their fault points.
type points struct {
	listeners []*net.UnixListener
	paths     *strings.Replacer
	probe     func(when string) error
	serving   sync.WaitGroup

	mu      sync.Mutex
	traps   map[string]*trap
	hits    map[string]int
	begun   map[string]bool // steps that a process has entered and not left
	fired   int             // kills and failures
	skipped int             // planted faults
	excused map[int]bool    // processes that may end
	trail   []string        // the last traps that fired, and the last writes to the kernel
}

func newPoints(n *node) *points {
	return &points{paths: strings.NewReplacer(n.Dir()+"/", "", n.Record.BPFRoot, "pins"), probe: n.mesh.probe,
		traps: map[string]*trap{}, hits: map[string]int{}, begun: map[string]bool{}, excused: map[int]bool{}}
}

// listen answers the processes of a network namespace.
func (p *points) listen(ns lab.Netns) error {
	var listener *net.UnixListener
	if err := ns.Do(func() (err error) {
		listener, err = net.ListenUnix("unixpacket", &net.UnixAddr{Name: fault.Socket})
		return err
	}); err != nil {
		return err
	}
	p.listeners = append(p.listeners, listener)
	p.serving.Go(func() {
		for {
			c, err := listener.AcceptUnix()
			if err != nil {
				return
			}
			p.serving.Go(func() { defer c.Close(); p.answer(c) })
		}
	})
	return nil
}

func (p *points) close() {
	for _, l := range p.listeners {
		l.Close()
	}
	p.serving.Wait()
}

// mayKill reports whether a trap that kills is armed.
func (p *points) mayKill() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(slices.Collect(maps.Values(p.traps)), func(t *trap) bool { return t.action == "kill" })
}

// answer ignores errors of the connection: its process may be killed at any time.
func (p *points) answer(c *net.UnixConn) {
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	text := make([]byte, 4096)
	size, err := c.Read(text)
	pid := peer(c)
	if err != nil || pid <= 0 || ofClusters(text[:size]) || ofTimers(text[:size]) {
		return
	}
	point := varying.ReplaceAllString(p.paths.Replace(string(text[:size])), "*")
	if strings.HasPrefix(point, "after") && changesVerdicts(point) {
		_ = p.probe(point) // the quiet point is still to come
	}
	if action := p.hit(point, pid); action == "kill" {
		_ = unix.Kill(pid, unix.SIGKILL)
	} else {
		_, _ = c.Write([]byte(action))
	}
}

// peer returns the process at the other end; 0: not known.
func peer(c *net.UnixConn) (pid int) {
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			if who, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
				pid = int(who.Pid)
			}
		})
	}
	return pid
}

func (p *points) hit(point string, pid int) (action string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.hits[point]++
	action = fault.Pass
	if t := p.traps[point]; t != nil && p.hits[point] == t.due {
		if action, t.due = t.action, t.due+t.every; t.every > 0 {
			p.skipped++
		} else {
			p.fired++
			p.excused[pid] = true // a failure may end a start
			delete(p.traps, point)
		}
	}
	when, step, _ := strings.Cut(point, " ")
	p.begun[step] = when == "before" && action == fault.Pass
	if action == fault.Pass && (when == "before" || !changesVerdicts(point)) {
		return action
	}
	p.trail = append(p.trail[max(0, len(p.trail)-30):], fmt.Sprintf("%s process %d, %s: %s", time.Now().UTC().Format("15:04:05.000"), pid, point, action))
	return action
}

// locked calls f with the lock.
func (p *points) locked(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

func (p *points) arm(point, action string, nth, every int) {
	p.locked(func() { p.traps[point] = &trap{action, every, p.hits[point] + nth} })
}

// disarm reports whether a point was still armed.
func (p *points) disarm(point string) (armed bool) {
	p.locked(func() { armed = p.traps[point] != nil; delete(p.traps, point) })
	return armed
}

func (p *points) within(step string) (begun bool) {
	p.locked(func() { begun = p.begun[step] })
	return begun
}

func (p *points) firings() (count int) {
	p.locked(func() { count = p.fired })
	return count
}

func (p *points) counts() (hits map[string]int) {
	p.locked(func() { hits = maps.Clone(p.hits) })
	return hits
}
