package ingest

import (
	"cmp"
	"maps"
	"slices"

	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/lastgood"
)

// store writes a change to the disk, and returns an error if it must not come into force.
//
// The API server sends its objects again at each start, so for them the disk is only a cache, and
// a mark that the cache is outdated is enough. Files and the policies of the REST API may have
// no other copy.
func (p *Pipeline) store(t transaction, keys []string, sharedWorkloads, sharedBefore map[string]string) error {
	store := p.disk
	wasOutdated := store.Outdated()
	err := p.write(t, keys, sharedWorkloads, sharedBefore)
	if err == nil {
		store.MarkCurrent()
		return nil
	}

	if !p.HasMirror() || !p.areStored(t.folders) || store.MarkOutdated() != nil {
		p.unstored = err
		return err
	}
	if !wasOutdated {
		p.Logger.Warn("The policies of the API server are in force, but cannot be stored; trying again", "error", err)
	}
	return nil
}

// areStored reports whether the disk has a state of the folders and of the REST API; nil: the one in force.
func (p *Pipeline) areStored(folders *Batch) bool {
	if folders == nil {
		return true
	}

	store := p.disk
	index := *store.Index()
	hadPolicies := len(index.API) > 0
	index.API = map[string]*lastgood.File{}
	index.Sources = map[string]*lastgood.Source{}
	maps.Copy(index.Sources, store.Index().Sources)
	if folders.Store(&index) != nil {
		return false
	}

	hasNothing := len(p.dirs) == 0 && len(index.API) == 0 && !hadPolicies
	return hasNothing || store.Is(&index)
}

// write stores a change. If only objects of the API server change, the rest of the index is not written.
func (p *Pipeline) write(t transaction, keys []string, sharedWorkloads, sharedBefore map[string]string) error {
	store := p.disk
	entries, err := p.server.store(t.server, store)
	if err != nil {
		return err
	}

	gateways := takeGateways(entries)
	index := *store.Index()
	shared := p.policies.shared(nil)
	onlyObjects := t.folders == nil && len(gateways) == 0 && t.unknown.Equal(p.server.unknown)
	if onlyObjects && !store.Outdated() && slices.Equal(keys, index.Keys) && maps.Equal(shared, sharedBefore) {
		return store.Amend(source.Kubernetes, entries)
	}

	if sharedWorkloads == nil {
		_, sharedWorkloads = p.workloads.preview(nil)
	}
	maps.Copy(shared, sharedWorkloads)

	known := index.Sources[source.Kubernetes]
	index.Boot = p.Boot
	index.Keys = keys
	index.Shared = shared
	index.Sources = map[string]*lastgood.Source{}
	index.API = map[string]*lastgood.File{}
	if err := cmp.Or(t.folders, &p.folders).Store(&index); err != nil {
		return err
	}

	if p.HasMirror() {
		if known == nil || !known.Unknown.Equal(t.unknown) || len(entries) > 0 {
			known = known.With(entries)
			known.Unknown = t.unknown
		}
		index.Sources[source.Kubernetes] = known

		if kept := (&lastgood.Source{Files: p.storedGateways()}).With(gateways); len(kept.Files) > 0 {
			index.Sources[gatewaySource] = kept
		}
	}

	// After a write that failed halfway, the disk may have another index than the store.
	if !store.Outdated() && store.Is(&index) {
		return nil
	}
	return store.Commit(&index)
}
