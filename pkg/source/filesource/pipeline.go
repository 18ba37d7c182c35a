package filesource

import (
	"context"
	"time"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/ingest"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/workload"
)

// Mirror holds the objects of a Kubernetes API server; see pkg/k8s.
type Mirror interface {
	// Restore names an object of which a version is in force.
	Restore(kind, key string)
	// Kinds returns all objects. Namespaces come before pods.
	Kinds() []source.Kind
	// Subscribe makes the mirror give all changes to a sink.
	Subscribe(objects.Sink)
	// Accept gives up the objects that are source.Held.
	Accept()
}

// openPipeline gives the pipeline the stored versions of the folders. unknown is as in ingest.Config.
func (s *Source) openPipeline(unknown time.Time) {
	cfg := ingest.Config{
		Options:     s.cfg.Options,
		Store:       s.store,
		Tables:      s.cfg.Tables,
		Repository:  s.cfg.Policies,
		Logger:      s.cfg.Logger,
		Now:         func() time.Time { return s.now() },
		Limits:      s.cfg.Limits,
		PodPrefixes: s.cfg.PodPrefixes,
		Boot:        s.cfg.Boot,
		Folders:     s.cfg.Dirs,
		Identities:  s.ids,
		Unknown:     unknown,
		Retry:       s.ask,
		BuildAgain: func(selected func(labels.LabelArray) bool) {
			if s.pods != nil {
				s.pods.BuildAgain(selected)
			}
		},
		Trail: func(c ingest.Change) { // the API itself reports the changes that come through it
			if s.cfg.Changed != nil && (c.File == "" || !s.isOwn(c.File)) {
				s.cfg.Changed(c)
			}
		},
	}
	if s.HasMirror() {
		cfg.Kinds = s.cfg.Mirror.Kinds
		cfg.SnapshotFile = s.stateFile(snapshotFile)
	}
	if s.cfg.Drains {
		cfg.ServersFile = s.stateFile(serversFile)
	}

	entries := s.entries(s.folders, s.api)
	for i := range entries { // nothing was looked at yet
		entries[i].firm = true
	}
	stored := s.batch(s.folders, s.api, entries)
	s.inForce = byPath(entries)
	s.pipeline.Store(ingest.Open(cfg, stored))
}

// Restore reads the stored versions, and tells the mirror which of its objects are in force.
// Call it before the mirror runs, and call Scan only once the mirror is in sync or RestoreSnapshot has succeeded.
func (s *Source) Restore() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.open(); err != nil || !s.HasMirror() {
		return err
	}

	p := s.pipeline.Load()
	for _, path := range p.StoredPaths() {
		s.cfg.Mirror.Restore(ingest.ObjectAt(path))
	}
	s.cfg.Mirror.Subscribe(p)
	return nil
}

// HasMirror reports whether a Kubernetes API server is one of the sources.
func (s *Source) HasMirror() bool { return s.cfg.Mirror != nil }

// isServer reports whether a path stands for the API server or for one of its objects.
func (s *Source) isServer(path string) bool {
	return s.HasMirror() && (path == source.Kubernetes || below(path, source.Kubernetes))
}

// Versions returns, by kind, the resource version up to which all changes of the API server are in
// the repository. The map must not be changed.
func (s *Source) Versions() map[string]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.store == nil || len(s.pipeline.Load().Versions()) == 0 {
		return nil
	}
	return s.pipeline.Load().Versions()
}

// ClosedPolicies returns the entries of a WeirNode's spec.policies for the policies that do not fit the maps.
func (s *Source) ClosedPolicies() map[string]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.store == nil {
		return nil
	}
	return s.pipeline.Load().ClosedPolicies()
}

// Services returns the Services and Ingresses in force, by namespace/name. The caller must
// not change them.
func (s *Source) Services() (map[string]*workload.Service, map[string]*workload.Ingress) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.store == nil {
		return nil, nil
	}
	return s.pipeline.Load().Services()
}

// Complete reports whether the sources were read and no object of a folder is lost.
func (s *Source) Complete() bool {
	p := s.pipeline.Load()
	return p != nil && p.Complete()
}

// Lost returns an object that cannot be read and may select pods with these labels.
// It never waits.
func (s *Source) Lost(ls labels.LabelArray) (ingest.Lost, bool) {
	if p := s.pipeline.Load(); p != nil {
		for _, l := range p.Lost() {
			if l.Selects(ls) {
				return l, true
			}
		}
	}
	return ingest.Lost{}, false
}

// Blocker returns why a policy of the API server that is not in force keeps pods with these labels
// from starting, or nil. It never waits.
func (s *Source) Blocker(ls labels.LabelArray) error {
	if p := s.pipeline.Load(); p != nil {
		return p.Blocker(ls)
	}
	return nil
}

// AwaitPolicies returns when the policies that the API server has sent so far are in force, or are
// known to be held back. Pods do not wait for the disk, so their rows can be ahead of them.
func (s *Source) AwaitPolicies(ctx context.Context) error {
	if p := s.pipeline.Load(); p != nil {
		return p.AwaitPolicies(ctx)
	}
	return nil
}
