package cmd

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/weirnet/weir/internal/podnamesmap"
	"github.com/weirnet/weir/internal/proxy/podnames"
	"github.com/weirnet/weir/pkg/maps/ctmap"
	"github.com/weirnet/weir/pkg/maps/lxcmap"
	"github.com/weirnet/weir/pkg/maps/namesmap"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/names"
	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/pkg/wait"
)

// The proxy has two tables of DNS answers, because the programs of an older agent read only the
// node-wide weir_names. The agent's first Trust starts the table for each pod, and a Policy of an
// older agent ends it. Each switch carries the addresses over. PerPod of the stored policy says
// which table is in use; an older proxy drops that field when it stores a policy.

// podTable is the table for each pod, with its maps.
type podTable struct {
	*podnames.Table
	kernel *podnamesmap.Map
}

// answersState is the content of answersFile.
type answersState struct {
	podnames.State
	NodeWide []names.Record `json:"nodeWide,omitempty"`
}

// loadAnswers opens the tables as the former proxy left them.
func (p *proxy) loadAnswers(nodeWide *namesmap.Map) (err error) {
	policy, known := p.loadPolicy()
	saved, wasPerPod := load[answersState](p, answersFile)
	if !policy.PerPod && (known || !wasPerPod) { // otherwise namesFile has the answers of all pods
		p.saved, _ = load[[]names.Record](p, namesFile)
		saved.NodeWide = p.saved
	}

	config := names.Config{Kernel: nodeWide, Now: namesmap.Now, Want: p.want, Count: p.guard.Count, Hold: holdLimit}
	p.names, err = names.New(config, saved.NodeWide)
	if err != nil {
		return fmt.Errorf("read the learned addresses: %w", err)
	}

	if !known {
		p.unopened = &saved.State
		return nil
	}

	p.policy = policy
	p.names.SetPolicy(policy.NameSets, policy.DNS.MinTTL)
	if !policy.PerPod {
		return nil
	}

	pods, err := p.openPodTable(&saved.State)
	p.pods.Store(pods)
	return err
}

// openPodTable starts with an empty map if saved is nil.
func (p *proxy) openPodTable(saved *podnames.State) (_ *podTable, err error) {
	if p.endpoints == nil {
		if p.endpoints, err = lxcmap.OpenConfig(p.root); err != nil {
			return nil, fmt.Errorf("open the agent's endpoints: %w; restart the agent", err)
		}
	}

	kernel, err := podnamesmap.Open(p.root)
	if err != nil {
		return nil, fmt.Errorf("open the agent's map of names: %w; restart the agent", err)
	}
	if saved == nil {
		saved = &podnames.State{}
		err = kernel.Clear()
	}

	config := podnames.Config{
		Kernel:    kernel,
		Now:       namesmap.Now,
		IfIndex:   p.endpoints.IfIndex,
		Flows:     p.namedFlows,
		Want:      p.want,
		WantTrust: func() { wait.Signal(p.wantsTrust) },
		Count:     p.guard.Count,
		Hold:      holdLimit,
	}
	table, unread := podnames.New(config, p.policy, *saved)
	if err := errors.Join(err, unread); err != nil {
		return nil, errors.Join(err, kernel.Close())
	}
	return &podTable{table, kernel}, nil
}

// namedFlows implements podnames.Config.Flows. It opens the tables each time, because an agent may replace them.
func (p *proxy) namedFlows(visit func(endpoint uint16, to netip.Addr)) {
	now := namesmap.Now()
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

// setNamePolicy stores a policy and gives it to the tables. The caller holds applying.
func (p *proxy) setNamePolicy(policy wire.Policy) {
	pods := p.pods.Load()
	if !policy.PerPod {
		p.unopened = nil
	}
	policy.PerPod = policy.PerPod && pods != nil
	p.policy = policy
	p.save(policyFile, policy) // first, so that the next proxy knows every number in the maps

	p.names.SetPolicy(policy.NameSets, policy.DNS.MinTTL)
	if policy.PerPod {
		pods.SetPolicy(policy)
	} else if pods != nil {
		p.switching.Lock()
		defer p.switching.Unlock()
		p.pods.Store(nil)
		p.names.Import(nodeWideRecords(pods.List()))
		if err := pods.kernel.Clear(); err != nil {
			p.log.Warn("cannot remove the addresses of single pods; the older agent does not read them", "error", err)
		}
	}
}

func (p *proxy) setTrust(trust wire.Trust) error {
	p.applying.Lock()
	defer p.applying.Unlock()

	if pods := p.pods.Load(); pods != nil {
		if pods.SetTrust(trust) {
			p.saveNames()
		}
		return nil
	}
	if trust.FormerPrograms {
		return nil
	}

	pods, err := p.openPodTable(p.unopened)
	if err != nil {
		return err
	}
	pods.SetTrust(trust)

	p.switching.Lock()
	pods.Import(p.names.List())
	p.pods.Store(pods)
	p.switching.Unlock()

	p.policy.PerPod = true
	p.unopened = nil
	p.saveNames()
	p.save(policyFile, p.policy)
	wait.Signal(p.wantsTrust) // for the servers of restored answers
	return nil
}

// learn gives an answer to the table in use.
func (p *proxy) learn(a wire.Answer) (hold func()) {
	p.switching.RLock()
	defer p.switching.RUnlock()

	pods := p.pods.Load()
	if pods == nil {
		return p.names.Learn(a)
	}
	if a.Endpoint == 0 { // an older proxy that drains does not say who asked
		hold = p.names.Learn(a)
		pods.Import(slices.DeleteFunc(p.names.List(), func(n wire.Name) bool { return !slices.Contains(a.Addrs, n.Addr) }))
		return hold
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

// NoAddresses ends the addresses that a pod has kept from its former answer.
func (p *proxy) NoAddresses(endpoint uint16, name string, ipv4 bool) {
	if pods := p.pods.Load(); pods != nil {
		pods.NoAddresses(endpoint, name, ipv4)
	}
}

func (p *proxy) listNames() []wire.Name {
	list := p.names.List()
	pods := p.pods.Load()
	if pods == nil {
		return list
	}

	ofPods := pods.List()
	imported := map[nameAndAddr]bool{}
	for _, n := range ofPods {
		if n.Client == "" {
			imported[nameAndAddr{n.Name, n.Addr}] = true
		}
	}
	return append(ofPods, slices.DeleteFunc(list, func(n wire.Name) bool { return imported[nameAndAddr{n.Name, n.Addr}] })...)
}

type nameAndAddr struct {
	name string
	addr netip.Addr
}

// clean returns the number of addresses. The files have lost them too by then.
func (p *proxy) clean(match types.NameMatch) (n int, err error) {
	p.applying.Lock()
	defer p.applying.Unlock()
	if p.unopened != nil {
		return 0, errors.New("the proxy is still starting; try again")
	}

	var addrs []netip.Addr
	if pods := p.pods.Load(); pods != nil {
		addrs, err = pods.Clean(match)
	}
	addrs = append(addrs, p.names.Clean(match)...)
	p.saveNames()
	slices.SortFunc(addrs, netip.Addr.Compare)
	return len(slices.Compact(addrs)), err
}

func (p *proxy) sweepNames() {
	open := p.names.Sweep()
	if pods := p.pods.Load(); pods != nil {
		open += pods.Sweep()
	}
	p.addresses.Store(int64(open))
}

// saveNames keeps namesFile up to date with either table, so that an older proxy can take over.
func (p *proxy) saveNames() {
	p.saving.Lock()
	defer p.saving.Unlock()

	records := p.names.Records()
	pods := p.pods.Load()
	if slices.Equal(records, p.saved) && (pods == nil || !pods.Unsaved()) {
		return
	}

	p.saved = records
	if pods != nil {
		p.save(answersFile, answersState{pods.Save(), records})
		records = nodeWideRecords(p.listNames())
	}
	p.save(namesFile, records)
}

// nodeWideRecords drops pods and servers.
func nodeWideRecords(list []wire.Name) (records []names.Record) {
	boot := time.Now().Unix() - int64(namesmap.Now())
	places := map[nameAndAddr]int{}
	for _, n := range list {
		r := names.Record{
			Name:    n.Name,
			Addr:    n.Addr,
			TTL:     uint32(n.TTL / time.Second),
			Seen:    uint32(n.Seen.Unix() - boot),
			Expires: uint32(n.Expires.Unix() - boot),
		}

		key := nameAndAddr{n.Name, n.Addr}
		if i, known := places[key]; !known {
			places[key] = len(records)
			records = append(records, r)
		} else if r.Expires > records[i].Expires {
			records[i] = r
		}
	}
	return records
}
