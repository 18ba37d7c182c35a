package cmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"math"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/signal"
	"runtime/debug"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/weirnet/weir/pkg/datapath/sizing"
	"github.com/weirnet/weir/pkg/flow/relay"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/version"
)

type options struct {
	listen  transport.Target
	agents  transport.Target // Address is that of the Peer service
	peers   map[string]string
	timeout time.Duration

	localSocket string

	historyDir  string
	historyDays int
}

// Execute runs the command line and returns the exit code: 0, or 2 after an error.
func Execute(args []string, out, errOut io.Writer) int {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	var o options
	c := &cobra.Command{Use: "weir-relay", Short: "Serve the flows of all nodes at one address", Version: version.Long(),
		Args: cobra.NoArgs, SilenceErrors: true, SilenceUsage: true,
		RunE: func(*cobra.Command, []string) error { return o.run(ctx, slog.New(slog.NewTextHandler(errOut, nil))) }}
	f := c.Flags()
	f.StringVar(&o.listen.Address, "listen-address", "127.0.0.1:4245", "IP:PORT or unix://PATH; an address other than loopback needs --listen-tls-dir")
	f.StringVar((*string)(&o.listen.Certificates), "listen-tls-dir", "", "folder with ca.crt, tls.crt and tls.key for mutual TLS with clients")
	f.StringVar(&o.localSocket, "local-socket", "", "path of a unix socket on which the relay serves too, without TLS")
	f.StringVar(&o.agents.Address, "peer-service", "", "HOST:PORT or unix://PATH of an agent that lists the nodes")
	f.StringToStringVar(&o.peers, "peer", nil, "a node as NAME=ADDRESS, instead of --peer-service; may be repeated")
	f.StringVar((*string)(&o.agents.Certificates), "tls-dir", "", "folder with ca.crt, tls.crt and tls.key for mutual TLS with the agents")
	f.StringVar(&o.agents.ServerName, "tls-server-name", transport.AgentName, "DNS name in the certificates of the agents")
	f.DurationVar(&o.timeout, "node-timeout", 2*time.Second, "how long a request waits for a node")
	f.StringVar(&o.historyDir, "history-dir", "", "folder in which the relay keeps the connections of all nodes, also of those that leave; empty: it only asks the agents")
	f.IntVar(&o.historyDays, "history-days", history.DefaultDays, "days for which --history-dir keeps a connection")
	c.SetArgs(args)
	c.SetOut(out)
	if err := c.Execute(); err != nil {
		fmt.Fprintln(errOut, "weir-relay:", err)
		return 2
	}
	return 0
}

func (o *options) validate() error {
	if (o.agents.Address == "") == (len(o.peers) == 0) {
		return errors.New("give either --peer-service or --peer")
	}
	if o.timeout <= 0 {
		return errors.New("--node-timeout must be positive, such as 2s")
	}
	if o.historyDays < 1 || o.historyDays > history.MaxDays {
		return fmt.Errorf("--history-days must be 1 to %d", history.MaxDays)
	}
	if info, err := os.Stat(o.historyDir); o.historyDir != "" && (err != nil || !info.IsDir()) {
		return fmt.Errorf("--history-dir: %s is no folder; make it, or mount a volume there", o.historyDir)
	}
	addresses := slices.Collect(maps.Values(o.peers))
	if o.agents.Address != "" {
		addresses = append(addresses, o.agents.Address)
	}
	for _, a := range addresses {
		if network, _, err := (transport.Target{Address: a}).Split(); err != nil {
			return err
		} else if network == "tcp" && o.agents.Certificates == "" {
			return fmt.Errorf("the agent at %s requires mutual TLS; give --tls-dir", a)
		}
	}
	for _, certs := range []transport.Certificates{o.agents.Certificates, o.listen.Certificates} {
		if certs == "" {
			continue
		}
		if _, err := certs.Leaf(); err != nil {
			return err
		}
	}
	return nil
}

func listen(at transport.Target) (net.Listener, error) {
	network, address, err := at.Split()
	if err != nil {
		return nil, err
	}
	if network == "unix" {
		if at.Certificates != "" {
			return nil, errors.New("a unix socket has no TLS; leave out --listen-tls-dir")
		}
		if _, err := net.DialTimeout(network, address, time.Second); errors.Is(err, syscall.ECONNREFUSED) {
			if info, err := os.Lstat(address); err == nil && info.Mode().Type() == fs.ModeSocket {
				os.Remove(address) // left by a relay that was killed
			}
		}
	} else if a, _ := netip.ParseAddrPort(address); !a.Addr().IsLoopback() && !at.TLS() {
		return nil, fmt.Errorf("anybody who reaches %s could read all flows; give --listen-tls-dir, or listen on 127.0.0.1", address)
	}
	return net.Listen(network, address)
}

// followMemoryLimit gives the Go runtime, and thereby the history, most of the cgroup's limit, unless GOMEMLIMIT is set.
func followMemoryLimit() {
	m := sizing.ReadMachine(os.DirFS("/"))
	isOwn := m.Limit != 0 && m.Limit < m.Memory/2 // and not that of all pods
	if isOwn && debug.SetMemoryLimit(-1) == math.MaxInt64 {
		debug.SetMemoryLimit(int64(m.Limit / 4 * 3))
	}
}

func (o *options) run(ctx context.Context, log *slog.Logger) error {
	if err := o.validate(); err != nil {
		return err
	}
	l, err := listen(o.listen)
	if err != nil {
		return fmt.Errorf("--listen-address: %w", err)
	}
	followMemoryLimit()
	r := relay.New(o.timeout)
	targets := map[string]transport.Target{}
	for name, address := range o.peers {
		targets[name] = transport.Target{Address: address, Certificates: o.agents.Certificates, ServerName: o.agents.ServerName}
	}
	r.Set(targets)
	if o.agents.Address != "" {
		go r.Discover(ctx, o.agents, log)
	}
	if o.historyDir != "" {
		keep := r.KeepHistory(o.historyDir, o.historyDays, log)
		ctx, stop := context.WithCancel(ctx)
		var keeping sync.WaitGroup
		keeping.Go(func() { keep(ctx) })
		defer keeping.Wait()
		defer stop()
	}
	return o.serve(ctx, l, transport.Handler(r), log)
}

// serve answers on l and on the local socket, until ctx ends or one of them fails.
func (o *options) serve(ctx context.Context, l net.Listener, h http.Handler, log *slog.Logger) error {
	servers, ctx := errgroup.WithContext(ctx)
	if o.localSocket != "" {
		local, err := listen(transport.Target{Address: "unix://" + o.localSocket})
		if err != nil {
			return errors.Join(fmt.Errorf("--local-socket: %w", err), l.Close())
		}
		servers.Go(func() error { return transport.Serve(ctx, local, "", h, log) })
	}

	log.Info("Serving flows", "address", l.Addr().String(), "tls", o.listen.TLS())
	servers.Go(func() error { return transport.Serve(ctx, l, o.listen.Certificates, h, log) })
	return servers.Wait()
}
