package repo

import "cmp"

// DefaultRevision is that of an object that names none.
const DefaultRevision = "HEAD"

// Revision is the branch, tag or commit of this repository that an object names. The
// files are read as they are, whatever it says.
type Revision struct {
	Name, By string
	File     string
	Line     int
}

// noteRevision records the revision for one part of an object.
func (c *cluster) noteRevision(o *object, part, revision string) {
	c.revisions[o.id("")+"/"+part] = Revision{
		Name: cmp.Or(revision, DefaultRevision),
		By:   o.Kind() + " " + o.Name(),
		File: c.shown(o.file),
		Line: o.Node.Line,
	}
}

// noteSource records the revision and the unread fields of a Flux deployer's source. The keys are in Flux's order of precedence.
func (c *cluster) noteSource(o *object, part string, ref reference) {
	revision := ""
	if source := c.find(ref.Kind, cmp.Or(ref.Namespace, o.Namespace()), ref.Name); source != nil {
		c.noteUnreadFields(source)
		for _, key := range []string{"commit", "digest", "name", "semver", "tag", "branch"} {
			revision = cmp.Or(revision, source.Text("spec", "ref", key))
		}
	} else if operator := c.find("FluxInstance", "", "flux"); operator != nil {
		revision = operator.Text("spec", "sync", "ref")
	}
	c.noteRevision(o, part, revision)
}
