package cmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/weirnet/weir/pkg/maps/flowmap"
	"github.com/weirnet/weir/pkg/maps/proxymap"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/proxy/dns"
	"github.com/weirnet/weir/proxy/guard"
	"github.com/weirnet/weir/proxy/http"
	"github.com/weirnet/weir/proxy/podnames"
	"github.com/weirnet/weir/proxy/socket"
	"github.com/weirnet/weir/proxy/stream"
	"github.com/weirnet/weir/proxy/syngate"
	"github.com/weirnet/weir/proxy/tlsproxy"
)

const (
	maxConnections = 65536
	maxRequests    = 65536
	maxHeldSYNs    = 4096
	maxQueries     = 16384
	headerTimeout  = time.Minute
	holdLimit      = 4 * time.Second // resolvers wait for 5
	reconnectTime  = time.Second     // within which the agent finds a new proxy
	saveInterval   = 10 * time.Second
	tick           = 100 * time.Millisecond
)

type proxy struct {
	options
	log   *slog.Logger
	boot  string
	guard *guard.Guard
	http  *http.Server
	dns   *dns.Server
	tls   tlsproxy.Server

	early       guard.EarlyDial
	gate        syngate.Gate
	gateProblem atomic.Value // a string

	controlConns atomic.Uint64
	agentOrder   sync.Mutex
	agentSerial  uint64 // of the newest control connection that has sent a policy

	tunnels stream.Tunnels

	connections, requests, queries *guard.Quota
	addresses                      atomic.Int64 // at the last sweep

	control     *net.UnixListener
	controlFile os.FileInfo
	listeners   []socket.Socket
	readers     sync.WaitGroup // of the listeners

	agent atomic.Pointer[wire.Conn] // nil: away
	wants chan []types.NameMatch

	// owner is read-locked for each write to the maps of names or the state directory, and locked to end active.
	owner      sync.RWMutex
	active     context.Context
	deactivate func()
	applying   sync.Mutex // one policy at a time

	// See answers.go.
	kernel     answerMaps
	pods       atomic.Pointer[podnames.Table] // nil until a policy is known
	opened     chan struct{}                  // closed when pods is set
	unopened   podnames.State                 // waits for that; applying guards it
	saving     sync.Mutex                     // guards answersFile
	nodeWide   []podnames.NodeRecord          // changed only under both applying and saving
	wantsTrust chan struct{}
	started    time.Time
}

func run(ctx context.Context, o options, log *slog.Logger) error {
	// A connection takes two descriptors and a query one. Connections must never use up those of DNS.
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		return fmt.Errorf("read the limit of open files: %w", err)
	}
	connections, queries := int(min(maxConnections, files.Cur/3)), int(min(maxQueries, files.Cur/6))
	p := &proxy{
		options: o, log: log, wants: make(chan []types.NameMatch, 1024), wantsTrust: make(chan struct{}, 1), opened: make(chan struct{}),
		connections: guard.NewQuota(connections), requests: guard.NewQuota(maxRequests), queries: guard.NewQuota(queries),
	}
	p.active, p.deactivate = context.WithCancel(context.Background())
	if err := p.start(); err != nil {
		return err
	}
	log.Info("serving", "socket", o.socket, "max-connections", connections, "max-queries", queries)
	go p.report()
	go p.maintain()
	go p.limitMemory()
	go adaptThreads()
	go deepStack(8)
	select {
	case <-ctx.Done():
		_ = p.retire(nil) // only a hand-over can fail
	case <-p.active.Done():
	}
	p.drainConnections()
	if o.stay {
		<-ctx.Done()
	}
	return nil
}

// start does the steps that may fail before it disturbs a running proxy, as far as it can.
func (p *proxy) start() error {
	if err := errors.Join(p.checkVersion(policyFile), p.checkVersion(namesFile), p.checkVersion(answersFile)); err != nil {
		return fmt.Errorf("%w; start the newer weir-proxy, or remove the file", err)
	}
	rows, rowsErr := flowmap.Open(p.root)
	namesErr := p.openAnswerMaps()
	chosen, chosenErr := proxymap.Open(p.root)
	if err := errors.Join(rowsErr, namesErr, chosenErr); err != nil {
		return fmt.Errorf("open the agent's maps: %w; use the agent's --bpf-root and the same version", err)
	}
	defer chosen.Close()
	p.guard = guard.New(func(t guard.Tuple) (guard.Row, bool) { return readRow(rows, t) })
	p.early.Guard = p.guard
	p.gate = syngate.Gate{MayDial: p.early.Allows, Dial: p.dial, Count: p.guard.Count, Held: guard.NewQuota(maxHeldSYNs), Connections: p.connections}
	p.http = http.NewServer(http.Config{Guard: p.guard, Dial: p.dialAllowed, HeaderTimeout: headerTimeout, Requests: p.requests, Tunnels: &p.tunnels})
	p.tls = tlsproxy.Server{Guard: p.guard, Dial: p.dialAllowed, Memory: helloMemory, HelloTimeout: helloTimeout, Tunnels: &p.tunnels}
	p.dns = dns.NewServer(dns.Config{Guard: p.guard, Names: p, Dial: p.dialAllowed, Reply: new(socket.Datagrams).Reply, Refuse: socket.RefuseDatagram, Queries: p.queries})

	lock, err := p.openState()
	if err != nil {
		return err
	}
	defer lock.Close()
	p.loadPolicy() // compiles the sets before the traffic has to wait
	if err := p.openSockets(); err != nil {
		return err
	}
	p.controlFile, _ = os.Stat(p.socket) // if it is gone already, any later file is a successor's
	p.started = time.Now()
	if err := p.loadAnswers(); err != nil {
		return err
	}
	p.attachGate()
	for _, l := range p.listeners {
		if err := p.serveListener(l, chosen); err != nil {
			return err
		}
	}
	go accept(p.control, p.guard, func(c net.Conn) { go p.serveControl(c.(*net.UnixConn)) })
	return p.tellReady()
}

// whileActive runs write unless the proxy has retired, and reports whether it did.
func (p *proxy) whileActive(write func()) bool {
	p.owner.RLock()
	defer p.owner.RUnlock()
	if p.active.Err() != nil {
		return false
	}
	write()
	return true
}

// maintain expires and saves the names until the proxy retires.
func (p *proxy) maintain() {
	sweep, save := time.Tick(time.Second), time.Tick(saveInterval)
	for {
		select {
		case <-sweep:
			p.retireIfReplaced()
			p.whileActive(p.sweepNames)
		case <-save:
			withSpareThread(func() { p.whileActive(p.saveNames) })
		case <-p.active.Done():
			return
		}
	}
}
