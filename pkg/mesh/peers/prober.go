package peers

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/cilium/statedb"
	"go4.org/netipx"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/util/atomicfile"
	"github.com/weirnet/weir/pkg/util/spell"
	"github.com/weirnet/weir/pkg/workload/tables"
)

const (
	fileName         = "mesh-paths.json" // in the state directory
	pathsFileVersion = 1
	codeUnproved     = "mesh-unproved"

	probeEvery   = 2 * time.Second
	probeTimeout = 1500 * time.Millisecond // the kernel repeats a SYN after one second
)

// ProberConfig of a Prober. All fields are required.
type ProberConfig struct {
	StateDir string
	Gateways [2]netip.Addr // of this node, for IPv4 and IPv6
	Tables   *tables.Tables
	Knock    func(ctx context.Context, from, to netip.Addr, limit time.Duration) (answered bool)
	Changed  func(isProved func(backend netip.Addr) bool)
	Warnings *health.Registry
	Logger   *slog.Logger
}

// Prober keeps the state of the paths.
type Prober struct {
	cfg       ProberConfig
	sweeps    map[group]*sweep
	published *netipx.IPSet
}

type storedPaths struct {
	Version int          `json:"version"`
	Proved  []netip.Addr `json:"proved"` // gateways, sorted
}

// OpenProber publishes the first result. The tables must be in sync.
func OpenProber(ctx context.Context, cfg ProberConfig) *Prober {
	p := &Prober{cfg: cfg}
	var stored storedPaths
	if damage := atomicfile.Load(p.file(), func(text []byte) error { return json.Unmarshal(text, &stored) }); damage != nil {
		cfg.Logger.Warn("The paths to peers are proved anew", "error", damage)
	}

	p.follow()
	for _, s := range p.sweeps {
		for _, gateway := range stored.Proved {
			if path := s.paths[gateway]; path != nil {
				path.state = proved
			}
		}
	}
	if len(stored.Proved) == 0 {
		p.ask(ctx)
	}
	p.publish()
	return p
}

// Run probes until ctx ends.
func (p *Prober) Run(ctx context.Context) error {
	rounds := time.NewTicker(probeEvery)
	defer rounds.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-rounds.C:
			p.round(ctx)
		}
	}
}

func (p *Prober) round(ctx context.Context) {
	p.follow()
	p.ask(ctx)
	p.publish()
	p.warn()
}

func (p *Prober) follow() {
	t := p.cfg.Tables
	txn := t.DB.ReadTxn()

	next := map[group]*sweep{}
	for g, targets := range targetsOf(t.Peers(txn), statedb.ToSeq(t.Services.All(txn))) {
		next[g] = cmp.Or(p.sweeps[g], &sweep{})
		next[g].follow(targets)
	}
	p.sweeps = next
}

func (p *Prober) ask(ctx context.Context) {
	var groups sync.WaitGroup
	defer groups.Wait()
	for g, s := range p.sweeps {
		from := p.cfg.Gateways[1]
		if g.ipv4 {
			from = p.cfg.Gateways[0]
		}
		groups.Go(func() { p.askGroup(ctx, from, s) })
	}
}

func (p *Prober) askGroup(ctx context.Context, from netip.Addr, s *sweep) {
	chosen := s.choose()
	answered := make([]bool, len(chosen))
	var knocks sync.WaitGroup
	for i, path := range chosen {
		knocks.Go(func() { answered[i] = p.cfg.Knock(ctx, from, path.gateway, probeTimeout) })
	}
	knocks.Wait()

	if ctx.Err() == nil {
		s.record(chosen, answered)
	}
}

func (p *Prober) publish() {
	var gateways []netip.Addr
	var backends netipx.IPSetBuilder
	for _, s := range p.sweeps {
		for gateway, path := range s.paths {
			if path.state != proved {
				continue
			}
			gateways = append(gateways, gateway)
			for _, prefix := range path.proves {
				backends.AddPrefix(prefix)
			}
		}
	}

	set, _ := backends.IPSet() // all prefixes are valid
	if p.published != nil && set.Equal(p.published) {
		return
	}
	p.published = set
	if err := p.store(gateways); err != nil {
		p.cfg.Logger.Warn("The paths to peers are not stored for the next agent", "error", err)
	}
	p.cfg.Changed(set.Contains)
}

func (p *Prober) file() string { return filepath.Join(p.cfg.StateDir, fileName) }

func (p *Prober) store(gateways []netip.Addr) error {
	if len(gateways) > 0 {
		slices.SortFunc(gateways, netip.Addr.Compare)
		text, _ := json.Marshal(storedPaths{pathsFileVersion, gateways}) // addresses can be encoded
		return atomicfile.Write(p.file(), text, 0o600)
	}

	if err := os.Remove(p.file()); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

func (p *Prober) warn() {
	byPeer := map[string][]string{}
	for g, s := range p.sweeps {
		for gateway, path := range s.paths {
			if path.state == lost {
				byPeer[g.peer] = append(byPeer[g.peer], fmt.Sprintf("%s (%s)", path.node, gateway))
			}
		}
	}

	var warnings []health.Warning
	for peer, nodes := range byPeer {
		slices.Sort(nodes)
		warnings = append(warnings, health.Warning{
			Subject: peer,
			Text:    "Services avoid the backends on these nodes, which do not answer this one: " + spell.FirstFew(nodes, 3),
			Next:    "weir mesh status; see https://weirnet.github.io/weir/mesh/#requirements",
		})
	}
	p.cfg.Warnings.Replace(codeUnproved, warnings...)
}
