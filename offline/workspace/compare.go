package workspace

import (
	"cmp"
	"context"
	"errors"

	"github.com/weirnet/weir/offline/changes"
	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/offline/rulediff"
	"github.com/weirnet/weir/pkg/source"
)

// Environment is what a repository deploys with other roots, values or destinations than the chosen ones.
type Environment struct {
	Name        string
	HasPolicies bool  // on either side
	IsPeer      bool  // the verdicts of the chosen environment include its own
	Pair        *Pair // quiet, and closed with the chosen one
}

// OtherEnvironments returns those that the change touches. There are none if flags choose
// what is read, because other runs then look at the rest. Both sides must have been read.
func (p *Pair) OtherEnvironments(ctx context.Context) ([]Environment, error) {
	if !p.coversRepository() || len(p.reader.options.ValueFiles) > 0 || !p.areFolders() {
		return nil, nil
	}
	defer CollectLess()()

	found, err := changes.OtherEnvironments(ctx, p.Base.changeSide(), p.Head.changeSide())
	if err != nil {
		return nil, err
	}

	var all []Environment
	for _, e := range changes.JoinMoved(found) {
		all = append(all, Environment{Name: e.Name, HasPolicies: e.HasPolicies(), IsPeer: p.Head.isPeer(e), Pair: p.inEnvironment(e)})
	}
	return all, nil
}

// inEnvironment returns the same folders with the objects of another environment.
func (p *Pair) inEnvironment(e changes.Environment) *Pair {
	r := *p.reader
	r.options.Warn = nil
	r.options.Context = "" // like the node, it belongs to the chosen cluster
	r.options.Node = ""
	if len(p.Head.peers) > 0 {
		r.otherClusters = append(r.peerNames(), cmp.Or(r.options.KnownAs, r.settings.KnownAs, r.folderName))
	}
	r.options.Peers = nil
	if !r.options.ClusterName.Given {
		r.clusterName = cmp.Or(clusterNameIn(e.Now), clusterNameIn(e.Old), r.clusterName)
	}

	derived := p.AlwaysRendered().withReader(&r)
	derived.Base.peers, derived.Head.peers = nil, nil
	derived.Base.rendering = r.newRendering(e.Old)
	derived.Head.rendering = r.newRendering(e.Now)
	return derived
}

// Unseen holds the changes that the objects of two sides cannot show.
type Unseen struct {
	Notes     []source.Problem // harmless or accepted ones
	NotJudged []source.Problem // they may alter a verdict
	Changes   changes.Report   // from which both lists are made
}

// CheckUnseen fails for a change of a policy that the two sides cannot show, and returns the other changes
// that were not compared. Both sides must have been read.
//
// refused holds the wrong objects of the head, and compared the other environments that account for a part of the change.
func (p *Pair) CheckUnseen(ctx context.Context, refused []source.Problem, compared []Environment) (Unseen, error) {
	warnings, err := p.checkRevisions()
	if err != nil {
		return Unseen{}, err
	}

	base, head := p.Base.changeSide(), p.Head.changeSide()
	for _, problem := range refused {
		head.Refused = append(head.Refused, problem.File)
	}
	base.Readings, head.Readings = []changes.Reading{p.Base.reading()}, []changes.Reading{p.Head.reading()}
	others, _ := p.peerPairs()
	for _, e := range compared {
		if !e.IsPeer {
			others = append(others, e.Pair)
		}
	}
	for _, other := range others {
		base.Others = append(base.Others, other.Base.Repository())
		head.Others = append(head.Others, other.Head.Repository())
		base.Readings = append(base.Readings, other.Base.reading())
		head.Readings = append(head.Readings, other.Head.reading())
	}

	var report changes.Report
	if p.areFolders() {
		report, err = changes.Unread(ctx, base, head, p.coversRepository())
	} else {
		report, err = changes.LeftOut(base, head), RequireRead(refused)
	}
	if err != nil {
		return Unseen{}, err
	}
	report.Gaps = append(p.failedCommand(), report.Gaps...)
	problems := p.reader.describeGaps(append(p.ignoredCommand(), report.Gaps...))

	unseen := Unseen{Notes: append(warnings, Warnings(problems)...), Changes: report}
	for _, g := range report.Gaps {
		if g.Cause == repo.NotJudged {
			unseen.NotJudged = append(unseen.NotJudged, source.Problem{File: g.File, Line: g.Line, Warning: true, Text: g.Text})
		}
	}
	return unseen, errors.Join(RequireRead(problems), p.checkOutsidePeers(ctx, &unseen))
}

// checkRevisions fails if the head makes Flux or Argo CD deploy another revision. With
// SkipRevisions it returns warnings instead.
func (p *Pair) checkRevisions() ([]source.Problem, error) {
	base, head := p.Base.Repository(), p.Head.Repository()
	if base == nil || head == nil {
		return nil, nil
	}

	accepted := p.reader.options.SkipRevisions
	problems := p.reader.describeGaps(changes.Revisions(base, head))
	for i, problem := range problems {
		problems[i].Warning = accepted
		if !accepted {
			problem.Parts.Fix += ", then give --skip-revisions"
			problems[i] = notRead(problem.File, problem.Line, problem.Parts)
		}
	}
	return Warnings(problems), RequireRead(problems)
}

// ChangedFiles returns the files that differ between the sides, and from which a tool may deploy something.
func (p *Pair) ChangedFiles(ctx context.Context) ([]string, error) {
	changed, err := changes.Files(ctx, p.Base.changeSide(), p.Head.changeSide())
	_, outside := p.peerPairs()
	for _, peer := range outside {
		theirs, failed := peer.ChangedFiles(ctx)
		changed, err = append(changed, theirs...), errors.Join(err, failed)
	}
	return changed, err
}

// WrittenRules returns the changed rules as the files have them, also if the sides cannot be read.
func (p *Pair) WrittenRules(ctx context.Context) []rulediff.Change {
	if !p.areFolders() {
		return nil
	}

	base, head := changes.Side{Path: p.Base.path, Options: p.Base.RepoOptions()}, changes.Side{Path: p.Head.path, Options: p.Head.RepoOptions()}
	rules, _ := changes.WrittenRules(ctx, base, head) // reading the sides reports a folder that cannot be opened
	return rules
}

// coversRepository reports whether the settings alone choose what is read, so that no other run looks at the rest.
func (p *Pair) coversRepository() bool {
	options := p.reader.options
	return p.reader.hasSettings && len(options.Roots) == 0 && options.Destination == ""
}

// areFolders takes a missing base for an empty folder.
func (p *Pair) areFolders() bool {
	return IsFolder(p.Head.path) && (IsFolder(p.Base.path) || !Exists(p.Base.path))
}

func (s *Side) changeSide() changes.Side {
	return changes.Side{Path: s.path, Options: s.RepoOptions(), Result: s.Repository()}
}

// reading returns what the last read of the side has found. An environment without policies has not been read yet.
func (s *Side) reading() changes.Reading {
	if s.last == nil {
		if _, err := s.Read(); err != nil {
			return changes.Reading{} // its files count as not read
		}
	}

	sketch := s.last.Sketch
	r := changes.Reading{Policies: sketch.Policies, Namespaces: sketch.Namespaces, Pods: map[string]map[string]string{}, LeftOut: s.last.LeftOut}
	r.FurtherNetworks = s.last.FurtherNetworks
	r.WholeMesh = s.reader.isPeer || (len(sketch.Peers) > 0 && len(folder.PeersNotGiven(sketch)) == 0)
	for _, p := range sketch.Pods {
		r.Pods[p.Key()] = p.Labels
	}
	return r
}
