package workspace

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/changes"
	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/gate"
	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/source"
)

// peer is another cluster of a side's mesh. It has its own reader.
type peer struct {
	*Side
	name   string
	folder string // that was given for it; a peer that is a root or a destination of the side's folder has another path
	within string // that folder's path from the side's, if it lies there
}

// peerNames returns those of the flags, or else those of the settings.
func (r *reader) peerNames() []string {
	if r.options.Peers == nil {
		return nil
	}
	if len(r.options.Peers) > 0 {
		return slices.Sorted(maps.Keys(r.options.Peers))
	}
	return slices.Sorted(maps.Keys(r.settings.Peers))
}

// openPeers opens the peers of a side. newer is the head if the side is the base of a Pair, and else nil.
func (s *Side) openPeers(newer *Side) error {
	for i, name := range s.reader.peerNames() {
		path, err := s.peerPath(name)
		owner := s
		if newer != nil && (err != nil || path == "") { // the peer is no part of the change
			path, err = newer.peers[i].folder, nil
			if newer.peers[i].within != "" {
				owner = newer
			}
		}
		if err == nil && path == "" {
			path = s.reader.options.Peers[name]
		}

		var p peer
		if err == nil {
			p, err = owner.openPeer(name, path, newer != nil)
		}
		if err != nil {
			return fmt.Errorf("peer %s: %w", name, err)
		}
		s.peers = append(s.peers, p)
	}
	return nil
}

// peerPath returns the side's own version of a peer's folder; "" if it has none.
func (s *Side) peerPath(name string) (string, error) {
	given, byFlag := s.reader.options.Peers[name]
	if !byFlag {
		// A change may edit the settings, so they must not lead out of the repository.
		path := filepath.Join(s.path, cmp.Or(s.layout.Peers[name], s.reader.settings.Peers[name]))
		if err := repo.CheckInside(s.path, path, s.reader.fileName); err != nil {
			return "", fmt.Errorf("%w; correct %s, or give --peer", err, gate.FileName)
		}
		return path, nil
	}

	if s.standsFor == "" {
		return "", nil
	}
	path := filepath.Join(s.path, relativePath(s.standsFor, given))
	inCheckout := func(name string) bool {
		return slices.ContainsFunc(s.reader.checkouts, func(c checkout) bool { return strings.HasPrefix(name, c.dir) })
	}
	if !Exists(path) || inCheckout(path) != inCheckout(s.path) {
		return "", nil
	}
	return path, nil
}

// relativePath returns the way from one path to another.
func relativePath(from, to string) string {
	from, _ = filepath.Abs(from) // without a current folder, Rel fails
	to, _ = filepath.Abs(to)
	way, err := filepath.Rel(from, to)
	if err != nil {
		return to
	}
	return way
}

// openPeer reads a folder by its own settings. Without any, one within the side's folder is another root of
// that, and the side's folder itself stands for the destination with the peer's name.
// In an old version, wrong settings count as none, so that a change can repair them.
func (s *Side) openPeer(name, path string, isOld bool) (peer, error) {
	if _, err := folder.Stat(path); err != nil {
		return peer{}, err
	}

	r := s.reader.forPeer()
	p := peer{Side: &Side{reader: r, path: path}, name: name, folder: path}
	if way := relativePath(s.path, path); IsFolder(s.path) && filepath.IsLocal(way) {
		p.within = filepath.ToSlash(way)
	}

	settings, err := r.settingsIn(path)
	if err != nil && !isOld {
		return peer{}, err
	}

	switch own := s.RepoOptions(); {
	case p.within == "." && own.Destination == "":
		return peer{}, fmt.Errorf("%s is the cluster's own folder; give the peer's folder, or choose the own cluster with --destination", s.Name())
	case p.within == ".":
		settings = new(s.layout)
		settings.Roots, settings.Destination = own.Roots, name
		settings.ClusterLabels = nil
		settings.ClusterName = ""
		settings.Peers = nil
	case p.within != "" && len(own.Roots) == 0:
		return peer{}, fmt.Errorf("%s lies within %s, so its objects would count for both clusters; choose the own cluster with --root", s.FileName(path), s.Name())
	case p.within != "" && settings == nil:
		settings = new(s.layout.ForRoot(p.within))
		p.path = s.path
	}

	r.useSettings(settings)
	p.layout = r.settings
	return p, nil
}

// forPeer returns a reader without the flags that describe one cluster.
func (r *reader) forPeer() *reader {
	o := r.options
	o.Context, o.Cluster = "", nil
	o.Roots, o.Destination = nil, ""
	o.ValueFiles, o.Set = nil, nil
	o.Vars, o.ClusterLabels = nil, nil
	o.ClusterName = Flag[string]{}
	o.IngressPods, o.Node = "", ""
	o.PodCIDRs = nil
	o.Peers = nil
	o.Alone = false
	if o.Parsed != nil { // it keeps objects with their default namespace
		o.Parsed = &folder.Cache{}
	}

	derived := newReader(o)
	derived.checkouts = r.checkouts
	derived.isPeer = true
	return derived
}

// openPeers opens those of both sides, and notes how the change edits their settings.
func (p *Pair) openPeers() error {
	if err := p.Head.openPeers(nil); err != nil {
		return err
	}
	if p.Base.err != nil {
		return nil
	}
	if err := p.Base.openPeers(p.Head); err != nil {
		return err
	}

	for i, now := range p.Head.peers {
		old := p.Base.peers[i]
		// As with new-only, a wrong object must not stop the change that repairs it.
		old.alwaysRender, now.alwaysRender = true, true

		if now.path == p.Head.path { // its settings follow from the side's
			continue
		}
		for _, edit := range gate.Changes(old.layout, now.layout) {
			edit.Text = "in the peer " + now.name + ", " + edit.Text
			p.SettingsEdits = append(p.SettingsEdits, edit)
		}
	}
	return nil
}

// peersWith returns the peers for a side with another reader, whose warnings they share.
func peersWith(peers []peer, of *reader) []peer {
	peers = slices.Clone(peers)
	for i, p := range peers {
		r := *p.reader
		r.options.Warn = of.options.Warn
		peers[i].Side = p.withReader(&r)
	}
	return peers
}

// Mesh returns the sketch of the side's snapshot together with its peers; nil if nothing is known of any.
func (s *Side) Mesh(snap *folder.Snapshot) (*simulate.Sketch, error) {
	f := &folder.Folder{Path: s.Name(), Sketch: folder.Sketch(snap, s.reader.clusterName), LeftOut: snap.LeftOut}
	if err := s.joinPeers(f); err != nil {
		return nil, err
	}

	f.Sketch.Joined = append(f.Sketch.Joined, s.reader.otherClusters...)
	if f.Sketch.Joined == nil && f.Peers == nil {
		return nil, nil
	}
	for i, peer := range f.Peers {
		f.Sketch.Peers[i].Partial = peer.Partial
	}
	s.Warn(source.Errors(f.Gaps)...)
	return &f.Sketch, nil
}

// joinPeers reads the side's peers, and adds them to its folder.
func (s *Side) joinPeers(f *folder.Folder) error {
	var all []folder.Peer
	for _, p := range s.peers {
		read, err := p.Read()
		if err != nil {
			return fmt.Errorf("peer %s: %w", p.name, err)
		}
		all = append(all, folder.Peer{Name: p.name, Folder: read, Calls: s.namesIn(p)})
	}
	if err := folder.JoinPeers(f, s.reader.folderName, all...); err != nil {
		return err
	}

	if s.reader.options.Peers != nil {
		s.Warn(folder.PeerWarnings(f)...)
	}
	return nil
}

// namesIn returns the names that a peer has for the other clusters by its settings, as folder.Peer.Calls.
func (s *Side) namesIn(p peer) map[string]string {
	names := map[string]string{}
	for name, path := range p.layout.Peers {
		path = filepath.Join(p.path, path)
		if sameFile(path, s.path) || sameFile(path, s.standsFor) {
			names[""] = name
		}
		for _, other := range s.peers {
			if sameFile(path, other.folder) {
				names[other.name] = name
			}
		}
	}

	names[""] = cmp.Or(s.reader.options.KnownAs, s.reader.settings.KnownAs, names[""])
	return names
}

func sameFile(a, b string) bool {
	x, _ := os.Stat(a) // SameFile is false for nil
	y, _ := os.Stat(b)
	return os.SameFile(x, y)
}

// nameOfFolder returns what the layout of a repository suggests as the name of the side's cluster.
func (s *Side) nameOfFolder() string {
	o := s.RepoOptions()
	path := cmp.Or(s.standsFor, s.path)
	if len(o.Roots) == 1 {
		path = filepath.Join(path, o.Roots[0])
	}
	path, _ = filepath.Abs(path) // without a current folder there is no such name
	return cmp.Or(o.Destination, filepath.Base(path))
}

// isPeer reports whether another environment of the side's repository is one of its peers.
func (s *Side) isPeer(e changes.Environment) bool {
	return slices.ContainsFunc(s.peers, func(p peer) bool {
		if p.within == "." {
			return e.Name == "cluster "+p.name
		}
		return p.within != "" && strings.HasPrefix(e.Name+"/", p.within+"/")
	})
}

// peerPairs returns both versions of the peers that lie within the head's folder, and of the others.
func (p *Pair) peerPairs() (within, outside []*Pair) {
	for i, old := range p.Base.peers { // a base that could not be opened has none
		now := p.Head.peers[i]
		pair := &Pair{Base: old.Side, Head: now.Side, reader: now.reader}
		if now.within != "" {
			within = append(within, pair)
		} else if !sameFile(pair.Base.path, now.path) {
			outside = append(outside, pair)
		}
	}
	return within, outside
}

// checkOutsidePeers adds what CheckUnseen finds for the peers that have folders of their own.
func (p *Pair) checkOutsidePeers(ctx context.Context, all *Unseen) error {
	_, outside := p.peerPairs()
	for _, pair := range outside {
		unseen, err := pair.CheckUnseen(ctx, nil, nil)
		all.Notes = append(all.Notes, unseen.Notes...)
		all.NotJudged = append(all.NotJudged, unseen.NotJudged...)
		all.Changes.Alone = append(all.Changes.Alone, unseen.Changes.Alone...)
		all.Changes.Variants = append(all.Changes.Variants, unseen.Changes.Variants...)
		all.Changes.Rules = append(all.Changes.Rules, unseen.Changes.Rules...)
		all.Changes.Unread = append(all.Changes.Unread, unseen.Changes.Unread...)
		if err != nil {
			return err
		}
	}
	return nil
}
