package ingest

import (
	"maps"
	"path/filepath"
	"slices"
)

// Change lists the objects in force that one commit or event has changed, for one file.
type Change struct {
	File     string   // the file that holds or held the objects; empty: not known
	Put      []string // objects that are new or changed: "Pod shop/api"
	Gone     []string
	Start    bool   // the first look, at all files: everything is new to the agent
	Revision uint64 // the first policy revision with the change
}

// trailEntry is a changed object, by its name for people.
type trailEntry struct {
	file, object string
	gone         bool
}

// reportChanges reports one Change for each file.
func (p *Pipeline) reportChanges(entries []trailEntry) {
	if len(entries) == 0 {
		return
	}

	byFile := map[string]Change{}
	for _, e := range entries {
		c := byFile[e.file]
		if e.gone {
			c.Gone = append(c.Gone, e.object)
		} else {
			c.Put = append(c.Put, e.object)
		}
		byFile[e.file] = c
	}

	for _, file := range slices.Sorted(maps.Keys(byFile)) {
		c := byFile[file]
		c.File = file
		c.Revision = p.Repository.Revision()
		slices.Sort(c.Put)
		slices.Sort(c.Gone)
		if file == "" || filepath.Dir(file) != filepath.Dir(p.disk.APIPath("")) { // the API itself reports the changes that come through it
			p.Trail(c)
		}
	}
}

// reportStart reports all objects as one Change.
func (p *Pipeline) reportStart(entries []trailEntry) {
	c := Change{Start: true, Revision: p.Repository.Revision()}
	for _, e := range entries {
		if !e.gone {
			c.Put = append(c.Put, e.object)
		}
	}
	slices.Sort(c.Put)
	p.Trail(c)
}
