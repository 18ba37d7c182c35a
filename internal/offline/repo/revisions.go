package repo

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/weirnet/weir/pkg/spell"
)

const defaultRevision = "HEAD"

// followedRevision is the branch, tag or commit of this repository that an object names. The
// files are read as they are, whatever it says.
type followedRevision struct {
	name, by string
	file     string
	line     int
}

// noteRevision records the revision for one part of an object.
func (c *cluster) noteRevision(o *object, part, revision string) {
	c.revisions[o.id("")+"/"+part] = followedRevision{
		name: cmp.Or(revision, defaultRevision),
		by:   o.Kind() + " " + o.Name(),
		file: c.shown(o.file),
		line: o.Node.Line,
	}
}

// noteSourceRevision records the revision of a Flux deployer's source. The fields are in Flux's order of precedence.
func (c *cluster) noteSourceRevision(o *object, ref reference) {
	revision := ""
	if source := c.find(ref.Kind, cmp.Or(ref.Namespace, o.Namespace()), ref.Name); source != nil {
		for _, key := range []string{"commit", "digest", "name", "semver", "tag", "branch"} {
			revision = cmp.Or(revision, source.Text("spec", "ref", key))
		}
	} else if operator := c.find("FluxInstance", "", "flux"); operator != nil {
		revision = operator.Text("spec", "sync", "ref")
	}
	c.noteRevision(o, "", revision)
}

// ChangedRevisions returns a gap for each revision to which objects of Flux or Argo CD have moved
// since old. Such a change deploys other files than those that were read.
func (r *Result) ChangedRevisions(old *Result) (out []Gap) {
	if len(old.revisions) == 0 {
		return nil
	}

	usual := map[string]bool{defaultRevision: true}
	for _, before := range old.revisions {
		usual[before.name] = true
	}

	reported := map[string]bool{}
	for _, key := range slices.Sorted(maps.Keys(r.revisions)) {
		now := r.revisions[key]
		before, existed := old.revisions[key]
		if now.name == before.name || (!existed && usual[now.name]) || reported[now.name] {
			continue
		}

		reported[now.name] = true
		text := fmt.Sprintf("%s now deploys the revision %s; compare it by weir policy diff %s %[2]s",
			now.by, now.name, cmp.Or(before.name, defaultRevision))
		out = append(out, Gap{Cause: Failed, File: now.file, Line: now.line, Text: spell.Printable(text)})
	}
	return out
}
