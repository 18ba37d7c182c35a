package cmd

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/maps/ctmap"
	"github.com/weirnet/weir/pkg/maps/lxcmap"
	"github.com/weirnet/weir/pkg/maps/podnamesmap"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/pkg/util/wait"
	"github.com/weirnet/weir/proxy/podnames"
)

// answerMaps are the kernel's maps that the table of DNS answers needs.
type answerMaps struct {
	endpoints *lxcmap.Config
	ofPods    *podnamesmap.Map
}

// answersState is the content of answersFile.
type answersState struct {
	podnames.State
	NodeWide []podnames.NodeRecord `json:"nodeWide,omitempty"` // they wait for a Trust, which names the pods
}

func (p *proxy) openAnswerMaps() error {
	endpoints, endpointsErr := lxcmap.OpenConfig(p.root)
	ofPods, podsErr := podnamesmap.Open(p.root)
	p.kernel = answerMaps{endpoints, ofPods}
	return errors.Join(endpointsErr, podsErr)
}

// loadAnswers opens the table as the former proxy left it. Without a stored policy the numbers
// in the kernel mean nothing, so the table waits for the agent's first policy.
func (p *proxy) loadAnswers() error {
	saved, _ := load[answersState](p, answersFile)
	p.unopened = saved.State
	p.nodeWide = saved.NodeWide

	policy, known := p.loadPolicy()
	if !known {
		return nil
	}
	if !policy.PerPod { // that proxy kept the answers of all pods together
		p.unopened = podnames.State{}
		p.nodeWide, _ = load[[]podnames.NodeRecord](p, namesFile)
		if err := p.kernel.ofPods.Clear(); err != nil {
			return fmt.Errorf("remove outdated addresses: %w", err)
		}
	}
	return p.openTable(policy)
}

// openTable starts the table with the entries of the kernel and of unopened.
func (p *proxy) openTable(policy wire.Policy) error {
	config := podnames.Config{
		Kernel:    p.kernel.ofPods,
		Now:       podnamesmap.Now,
		IfIndex:   p.kernel.endpoints.IfIndex,
		Flows:     p.namedFlows,
		Want:      p.want,
		WantTrust: func() { wait.Signal(p.wantsTrust) },
		Count:     p.guard.Count,
		Hold:      holdLimit,
	}
	table, err := podnames.New(config, policy, p.unopened)
	if err != nil {
		return err
	}

	p.unopened = podnames.State{}
	p.pods.Store(table)
	close(p.opened)
	if !policy.PerPod { // the next stored policy says that answersFile counts
		p.saveNames()
	}
	return nil
}

// namedFlows implements podnames.Config.Flows. It opens the tables each time, because an agent may replace them.
func (p *proxy) namedFlows(visit func(endpoint uint16, to netip.Addr)) {
	now := podnamesmap.Now()
	visitOpen := func(f ctmap.Flow) bool {
		closed := f.InitiatorClosing && f.ResponderClosing
		if f.Named != 0 && f.EgressRevision != 0 && f.Expires > now && !closed {
			visit(f.InitiatorID, f.Responder.Addr())
		}
		return true
	}

	for _, family := range []ctmap.Family{ctmap.IPv4, ctmap.IPv6} {
		flows, err := ctmap.Open(p.root, family)
		if err == nil {
			err = errors.Join(flows.Each(visitOpen), flows.Close())
		}
		if err != nil {
			p.log.Warn("cannot read the open flows; their addresses may expire", "error", err)
		}
	}
}

// setNamePolicy stores a policy and gives it to the table. The caller holds applying.
func (p *proxy) setNamePolicy(policy wire.Policy) error {
	policy.PerPod = true
	p.save(policyFile, policy) // first, so that the next proxy knows every number in the maps

	if pods := p.pods.Load(); pods != nil {
		pods.SetPolicy(policy)
		return nil
	}
	wait.Signal(p.wantsTrust) // an earlier Trust found no table
	return p.openTable(policy)
}

func (p *proxy) setTrust(trust wire.Trust) {
	p.applying.Lock()
	defer p.applying.Unlock()

	pods := p.pods.Load()
	if pods == nil {
		return
	}
	if pods.SetTrust(trust) {
		p.saveNames()
	}
	if len(p.nodeWide) > 0 {
		p.takeOverNodeWide(pods)
	}
}

// takeOverNodeWide gives the stored answers that counted for the whole node to the pods that select them.
func (p *proxy) takeOverNodeWide(pods *podnames.Table) {
	p.saving.Lock()
	pods.Import(p.nodeWide)
	p.nodeWide = nil
	p.saving.Unlock()
	p.saveNames()
}

// learn gives an answer to the table, or holds it until there is one.
func (p *proxy) learn(a wire.Answer) (hold func()) {
	pods := p.pods.Load()
	if pods == nil {
		return func() { p.learnLater(a) }
	}

	numbered := pods.Learn(a)
	if numbered == nil {
		return nil
	}
	return func() {
		numbered(p.active)
		if p.active.Err() != nil { // the number goes to the successor
			p.Learn(a)()
		}
	}
}

func (p *proxy) learnLater(a wire.Answer) {
	select {
	case <-p.opened:
	case <-p.active.Done():
	case <-time.After(holdLimit):
		p.guard.Count(wire.NamesLate)
		return
	}
	if hold := p.Learn(a); hold != nil {
		hold()
	}
}

// NoAddresses ends the addresses that a pod has kept from its former answer.
func (p *proxy) NoAddresses(endpoint uint16, name string, ipv4 bool) {
	if pods := p.pods.Load(); pods != nil {
		pods.NoAddresses(endpoint, name, ipv4)
	}
}

// clean returns the number of addresses. The file has lost them too by then.
func (p *proxy) clean(match types.NameMatch) (n int, err error) {
	p.applying.Lock()
	defer p.applying.Unlock()
	pods := p.pods.Load()
	if pods == nil || len(p.nodeWide) > 0 {
		return 0, errors.New("the proxy is still starting; try again")
	}

	addrs, err := pods.Clean(match)
	p.saveNames()
	slices.SortFunc(addrs, netip.Addr.Compare)
	return len(slices.Compact(addrs)), err
}

func (p *proxy) sweepNames() {
	if pods := p.pods.Load(); pods != nil {
		p.addresses.Store(int64(pods.Sweep()))
	}
}

func (p *proxy) saveNames() {
	p.saving.Lock()
	defer p.saving.Unlock()
	if pods := p.pods.Load(); pods != nil && pods.Unsaved() {
		p.save(answersFile, answersState{pods.Save(), p.nodeWide})
	}
}
