package cmd

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"reflect"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/service/speaker"
	"github.com/weirnet/weir/speaker/gossip"
	"github.com/weirnet/weir/speaker/neighbor"
)

// peers connects the speaker with those of other nodes.
type peers struct {
	Config
	contact *contact
	group   *gossip.Group    // nil while there is nothing to announce, or it cannot start
	call    *gossip.RollCall // nil with group

	devices  []neighbor.Device
	members  map[string]speaker.Member
	revision uint64      // of members
	news     gossip.News // as last read
	lag      speaker.Lag
}

// meeting is what one round knows about the speakers.
type meeting struct {
	node     string
	own      speaker.Member
	selected map[string][]neighbor.Device // this node's devices for each policy
	members  map[string]speaker.Member    // nil: the gossip does not run
	rivals   map[speaker.Claim]*speaker.Rival
	overdue  bool
	// disturbed says that another node may have answered for this one's addresses, even if it has always taken itself for their owner.
	disturbed bool
}

func (p *peers) changed() bool {
	if p.group == nil {
		return false
	}
	_, revision := p.group.Members()
	return revision != p.revision || p.call.Revision() != p.news.Revision
}

// meet completes the health of a round, and fills in its meeting.
func (p *peers) meet(r *round) {
	if len(r.Policies)+len(r.Sessions)+len(r.served.Egress) == 0 {
		p.leave()
		return
	}

	r.node = p.Node
	p.readDevices(r)
	p.readRollCall(r)

	inSync := r.health.Trouble() == ""
	r.overdue = p.lag.TooLong(r.now, inSync, p.knowsCurrentNode())
	p.describe(r, inSync)
	p.describeGateway(r)
	p.exchange(r)
	r.health.Unconfirmed = !p.contact.confirmed()
}

func (p *peers) readDevices(r *round) {
	if devices, err := neighbor.Devices(); err == nil { // a new pod can interrupt the list
		neighbor.KeepLostAddresses(devices, p.devices)
		r.disturbed = !reflect.DeepEqual(devices, p.devices)
		p.devices = devices
	}

	if own := r.Nodes[p.Node]; len(own) > 0 {
		r.health.Unplugged = slices.ContainsFunc(p.devices, func(d neighbor.Device) bool {
			return !d.Running && slices.Contains(d.Addrs, own[0])
		})
	}
}

func (p *peers) readRollCall(r *round) {
	var news gossip.News
	if p.call != nil {
		news = p.call.News()
	}
	r.disturbed = r.disturbed || news.Silenced != p.news.Silenced
	r.rivals = speaker.BestRivals(news.Rivals)
	p.news = news

	if r.health.Trouble() != "" { // its own warning says more
		return
	}
	for trouble, nodes := range news.Troubles {
		r.warn(speaker.Problem{
			Subject: "on other nodes, " + trouble,
			Cause:   fmt.Sprintf("%.200s", strings.Join(nodes, ", ")),
			Fix:     "run weir status there",
		})
	}
}

func (p *peers) knowsCurrentNode() bool {
	for node, m := range p.members {
		if m.InSync && node != p.Node {
			return true
		}
	}
	return slices.ContainsFunc(p.news.Rivals, func(rival speaker.Rival) bool { return rival.Current })
}

// describe finds what the others must know about this node, and its devices for each policy.
func (p *peers) describe(r *round, inSync bool) {
	r.own = speaker.Member{
		Serving: r.served.Addresses != nil,
		InSync:  inSync,
		Avoid:   r.overdue || r.served.Draining,
	}

	r.selected = map[string][]neighbor.Device{}
	for _, name := range slices.Sorted(maps.Keys(r.Policies)) {
		if !slices.Contains(r.Policies[name].Nodes, p.Node) {
			continue
		}
		r.selected[name] = neighbor.Select(p.devices, r.Policies[name].Interfaces)
		if len(r.selected[name]) == 0 {
			r.own.NoDevice = append(r.own.NoDevice, speaker.PolicyID(name))
			r.warn(speaker.Problem{
				Subject: "no running device of this node matches CiliumL2AnnouncementPolicy " + name,
				Fix:     "check the link, and the policy's interfaces and nodeSelector",
			})
		}
	}

	r.own.Networks = r.attachedNetworks()
	for _, d := range p.devices {
		if !d.Running {
			r.own.Unplugged = append(r.own.Unplugged, d.Networks...)
		}
	}
}

// exchange tells the other speakers about this one, and renews the members.
func (p *peers) exchange(r *round) {
	expected := map[string]netip.Addr{}
	expect := func(nodes []string) {
		for _, node := range nodes {
			if addrs := r.Nodes[node]; len(addrs) > 0 {
				expected[node] = addrs[0]
			}
		}
	}
	for _, policy := range r.Policies {
		expect(policy.Nodes)
	}
	for _, group := range r.served.Egress {
		expect(group.Candidates)
	}

	// A healthy node with only BGP needs neither key nor port.
	if err := p.join(r, expected); err != nil && (r.needsMembers() || !r.own.InSync) {
		r.warn(speaker.Problem{
			Subject: "the speaker cannot start its gossip",
			Cause:   err.Error(),
			Fix:     fmt.Sprintf("check the Secret weir-speaker and the port %d", p.Port),
		})
	}
	if p.group == nil {
		return
	}

	// This follows describeGateway, because a gateway may reach such a network through a router.
	known, _ := p.group.Members()
	r.own.Unplugged = append(r.own.Unplugged, r.missingNetworks(known)...)

	p.group.Update(r.own, expected)
	members, revision := p.group.Members()
	if revision != p.revision {
		p.Log.Info("The speakers have changed", "living", len(members), "expected", len(expected))
		r.disturbed = true
	}
	if len(missingIn(members, p.members)) > 0 {
		p.contact.doubt()
	}
	p.members, p.revision = members, revision
	r.members = members

	if missing := missingIn(members, expected); len(missing) > 0 {
		r.health.Alone = len(members) <= 1
		r.warn(speaker.Problem{
			Subject: "some speakers do not answer",
			Cause:   fmt.Sprintf("%.200s", strings.Join(missing, ", ")),
			Fix:     fmt.Sprintf("if they run, several nodes may announce an address, so open TCP and UDP port %d between the nodes", p.Port),
		})
	}
}

// needsMembers reports whether owners are chosen among the living speakers.
func (r *round) needsMembers() bool { return len(r.Policies)+len(r.served.Egress) > 0 }

// missingIn returns the nodes that are no members, sorted.
func missingIn[T any](members map[string]speaker.Member, nodes map[string]T) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(nodes)), func(node string) bool {
		_, alive := members[node]
		return alive
	})
}

// join starts gossip and roll call, and starts them again if the key or the node's address has changed.
// So it does for the first policy of L2 or of egress, because a new group meets its members before it returns.
func (p *peers) join(r *round, expected map[string]netip.Addr) error {
	addrs := r.Nodes[p.Node]
	key, err := os.ReadFile(p.KeyFile)
	switch {
	case err != nil:
		return err
	case len(key) < 16:
		return errors.New("the key has fewer than 16 bytes")
	case len(addrs) == 0:
		return errors.New("the Node has no address")
	}

	config := gossip.Config{
		Node:  p.Node,
		Addr:  netip.AddrPortFrom(addrs[0], p.Port),
		Key:   string(key),
		Probe: p.Probe,
		Meets: r.needsMembers(),
	}
	if p.group != nil && p.group.Config == config {
		return nil
	}

	p.leave()
	call := gossip.NewRollCall(p.Node, config.Key)
	if p.group, err = gossip.Join(config, r.own, expected, call.Receive); err != nil {
		return err
	}
	call.Start(p.group.Send)
	p.call = call
	return nil
}

// report gives the roll call the results of a round.
func (p *peers) report(r *round) {
	if p.call == nil {
		return
	}

	devices := neighbor.Select(p.devices, nil)
	for _, selected := range r.selected {
		devices = append(devices, selected...)
	}

	err := p.call.Update(gossip.CallState{
		Standing:   r.health.Standing(),
		Trouble:    r.health.Trouble(),
		Claims:     r.claims,
		HoldsBack:  len(r.heldBack) > 0,
		FellSilent: r.fellSilent,
		Devices:    devices,
		Nodes:      r.Nodes,
	})
	if err != nil && (r.needsMembers() || !r.own.InSync) {
		r.warn(speaker.Problem{
			Subject: "the speaker cannot ask the others what they announce",
			Cause:   err.Error(),
			Fix:     "check the device, and the capability NET_RAW",
		})
	}
}

func (p *peers) leave() {
	if p.group == nil {
		return
	}
	p.call.Close()
	p.group.Leave()
	p.call, p.group = nil, nil
	p.members = nil
}
