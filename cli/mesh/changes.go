package mesh

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

// JoinSide is one side of a join.
type JoinSide struct {
	Name        string // by which the other one will know it
	OwnName     string // the setting cluster-name
	IngressPods string // the setting of that name
	Enforcement types.Mode
	Objects     []byte // YAML, as kubeclient reads it
	Exports     []Export
	PodCIDRs    []netip.Prefix // for the workloads that have no pod at the moment

	Joined          bool // it imports the other one's pods already
	Masquerades     bool // until the join, its pods reach the other one's nodes from the address of their node
	ServesNodePorts bool // Weir does, instead of kube-proxy
}

// JoinChange is a verdict or a ServiceImport that differs after the join, or a rule that gains the other cluster's pods.
type JoinChange struct {
	Text   string `json:"text"`
	Widens bool   `json:"widens"` // something is newly allowed
}

func (c JoinChange) String() string { return c.Text }

// JoinPreview is what a join changes.
type JoinPreview struct {
	Changes []JoinChange // the openings first
	Notes   []string     // changes that no verdict shows
}

// PreviewJoin judges two clusters before and after their join.
func PreviewJoin(a, b JoinSide) (JoinPreview, error) {
	apart, joined, err := sketches(a, b)
	if err != nil {
		return JoinPreview{}, err
	}

	preview, err := compare(apart, joined, [2]JoinSide{a, b})
	if err != nil {
		return JoinPreview{}, fmt.Errorf("judge %s and %s together: %w", a.Name, b.Name, err)
	}
	slices.SortStableFunc(preview.Changes, func(x, y JoinChange) int { return bit(y.Widens) - bit(x.Widens) })
	return preview, nil
}

func sketches(a, b JoinSide) (apart, joined simulate.Sketch, _ error) {
	// Both are peers of an empty cluster, so that all names have a suffix. No WeirPeer can have its name.
	apart = simulate.Sketch{Cluster: "-", Mode: a.Enforcement}
	joined = apart

	for _, pair := range [][2]JoinSide{{a, b}, {b, a}} {
		own, other := pair[0], pair[1]
		s, err := own.read()
		if err != nil {
			return apart, joined, fmt.Errorf("read the policies of %s: %w", own.Name, err)
		}
		dropCopies(&s, other.Name)
		addImports(&s, own.Exports)

		names := map[string]string{other.Name: other.Name}
		s.Joined = []string{}
		if own.Joined {
			s.Joined = []string{other.Name}
		}
		apart = apart.WithPeer(own.Name, s, names)

		s.AnswerTo(own.Name)
		s.Joined = []string{other.Name}
		joined = joined.WithPeer(own.Name, s, names)
	}

	return apart, joined, nil
}

func compare(apart, joined simulate.Sketch, both [2]JoinSide) (p JoinPreview, _ error) {
	before, err := (&folder.Folder{Path: "before the join", Sketch: apart}).Cluster()
	if err != nil {
		return p, err
	}
	after, err := (&folder.Folder{Path: "after the join", Sketch: joined}).Cluster()
	if err != nil {
		return p, err
	}
	d, err := simulate.Diff(before, after, simulate.Query{})
	if err != nil {
		return p, err
	}

	p.Changes = verdictChanges(d)
	if both[0].Joined {
		return p, nil
	}

	denied, err := deniedClients(joined)
	if err != nil {
		return p, err
	}
	for _, c := range denied {
		p.Changes = append(p.Changes, brokenService(c))
	}
	p.Changes = slices.Concat(p.Changes, changedImports(joined, both), widenedRules(joined, d))
	p.Notes = changedSharedServices(d)

	for i, clients := range both {
		if clients.Masquerades {
			u := unmasquerading{before: before, after: after, clients: joined.Peers[i], servers: joined.Peers[1-i]}
			p.Changes = slices.Concat(p.Changes, u.nodePorts(both[1-i].ServesNodePorts), u.hostRules())
		}
	}
	if both[0].Masquerades || both[1].Masquerades {
		p.Notes = append(p.Notes, "pods will reach the other cluster's nodes from their own addresses, "+
			"so their open connections to its node ports and hostNetwork pods will be reset; host ports and firewalls are not compared")
	}
	return p, nil
}

func bit(b bool) int {
	if b {
		return 1
	}
	return 0
}

// read returns the pods and policies of the cluster. It leaves out Calico's policies, which no agent enforces.
func (c JoinSide) read() (simulate.Sketch, error) {
	documents, err := repo.WithoutLines(c.Objects, c.Name)
	if err != nil {
		return simulate.Sketch{}, err
	}

	side, err := workspace.Open(workspace.Options{
		Cluster:     &workspace.Cluster{Name: "cluster " + c.Name, Objects: &folder.Rendered{Live: true, Documents: documents}},
		ClusterName: workspace.Flag[string]{Value: c.OwnName, Given: true},
		IngressPods: c.IngressPods,
		PodCIDRs:    c.PodCIDRs,
	})
	if err != nil {
		return simulate.Sketch{}, err
	}
	f, err := side.ReadComplete()
	if err != nil {
		return simulate.Sketch{}, err
	}
	return f.WithoutCalico().Sketch, nil
}

func verdictChanges(d simulate.Difference) (out []JoinChange) {
	for _, c := range d.Changes {
		opens := c.Risk != simulate.Closed
		if target.HasBackends(c.To[0]) {
			continue // an opening shows at its backend, and deniedClients has the rest
		}

		_, from := target.CutCluster(c.From[0])
		_, to := target.CutCluster(c.To[0])
		verb, cause := "no longer admits", "by "+strings.Join(c.New.Rules, " and ")
		if opens {
			verb = "now admits"
		} else if from != to {
			cause = "which was world: allowed by " + strings.Join(c.Old.Rules, " and ")
		}
		if c.New.Verdict != "allow" && c.New.Verdict != "deny" {
			verb += " some requests of"
		}

		text := fmt.Sprintf("%s %s %s on %s, %s", spell.FirstFew(c.To, 3), verb, spell.FirstFew(c.From, 3), strings.TrimSpace(c.Ports.String()+" "+c.Family), cause)
		out = append(out, JoinChange{Text: spell.Printable(text), Widens: opens})
	}

	if d.NotAsked > 0 {
		out = append(out, JoinChange{Text: spell.Count(d.NotAsked, "further pair") + " of pods not compared, because too many differ", Widens: true})
	}
	return out
}

// widenedRules returns the allows that gain the other cluster, although no verdict between today's pods shows that.
func widenedRules(joined simulate.Sketch, d simulate.Difference) (out []JoinChange) {
	shown := map[string]bool{}
	for _, c := range d.Changes {
		for _, rule := range c.New.Rules {
			shown[rule] = shown[rule] || c.Risk != simulate.Closed
		}
	}

	for i, own := range joined.Peers {
		other := joined.Peers[1-i].Cluster
		gains := func(p types.Peer) bool { return p.Labels != nil && simulate.SelectsIn(other, *p.Labels) }
		for _, p := range own.Policies {
			for _, r := range p.Rules {
				if r.Verdict != types.Deny && !shown[r.Ref.String()] && slices.ContainsFunc(r.Peers, gains) {
					text := fmt.Sprintf("%s now also selects pods of %s; no verdict between today's pods changes by it", r.Ref, other)
					out = append(out, JoinChange{Text: spell.Printable(text), Widens: true})
				}
			}
		}
	}
	return out
}
