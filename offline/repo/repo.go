package repo

import (
	"bytes"
	"cmp"
	"io"
	"log"
	"maps"
	"os"
	"slices"
	"sync"

	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/util/diagnosis"
)

// Options holds the user's choices. Roots and Exclude are relative to the folder that is read.
type Options struct {
	Roots         []string
	Exclude       []string // paths or patterns
	SkipKinds     []string
	Vars          map[string]string
	ValueFiles    []string          // for every chart
	Set           []string          // for every chart, as in helm --set
	Namespace     string            // of a chart that nothing gives one
	Destination   string            // the cluster, if Argo CD or Flux deploy to several
	OwnValues     []string          // like ValueFiles and below them, but files of the repository, from the folder
	UnknownVars   []string          // variables for which a made-up value is accepted
	ClusterLabels map[string]string // of Destination in Argo CD
	KubeVersion   string
	APIVersions   []string
	PartialCharts bool // see renderTemplates
	HasSettings   bool // the folder has a file of settings; if that names no root, see withoutTurnedOff
	Alone         bool // see helmAlone
	// Output replaces the search for roots, unless it is nil.
	Output Output
	// Always renders plain files too, so that a wrong object does not take the others with it.
	Always bool
	// FileName returns the name of a file for messages. Its argument begins like the path given to Read.
	FileName func(path string) string
}

// Cause says why something was left out.
type Cause int

// The causes of gaps.
const (
	Failed  Cause = iota // it may hold a policy, and cannot be read
	Remote               // it may hold a policy, and is not in the repository
	Unused               // the chosen roots do not deploy it
	Noted                // it is worth a warning, which Text has in full
	Skipped              // a template that fails, and may make pods but no policy

	NotJudged // a change that may alter a verdict, and whose effect is not known
)

// Gap is a part of the input that was left out.
type Gap struct {
	Cause Cause
	File  string
	Line  int
	Text  string // for Remote only the name of what is missing
	Chart string // for Failed: the folder of a chart that can be judged alone, from the folder that is read

	Parts diagnosis.Parts // for Failed: Text as fields
}

// Result is what a repository deploys.
type Result struct {
	Documents []k8s.Document
	Gaps      []Gap
	Cluster   string // its name, if the policies tell it
	Partial   bool   // pods may be missing

	RemoteReleases []string // NAMESPACE/NAME of the deployers whose pods are missing

	LeavesOutRoots    bool // although none was named
	Followed          bool // a deployer led to a local path
	OtherDestinations []string
	Revisions         map[string]Revision
	Coverage

	// What a copy needs for the same result: the files and folders that were read, and where the repository begins.
	Inputs []string
	Top    string

	scanned *inventory // nil for another environment
}

// libraries guards their global state: the schema of kustomize, and the standard logger, to which
// both write remarks with unescaped text of the repository.
var libraries sync.Mutex

// lockLibraries also silences them. Kustomize warns of deprecated fields on os.Stderr, without naming a file.
func lockLibraries() (unlock func()) {
	libraries.Lock()
	logger := log.Writer()
	stderr := os.Stderr
	log.SetOutput(io.Discard)
	os.Stderr = nil // writes to it fail
	return func() {
		os.Stderr = stderr
		log.SetOutput(logger)
		libraries.Unlock()
	}
}

// Read renders a folder or a file. The result is nil for plain objects that need no rendering
// and no options; the caller then reads them as an agent would.
func Read(path string, o Options) (*Result, error) {
	t, err := openTree(path, o)
	if err != nil {
		return nil, err
	}
	if err := t.awaitOutput(); err != nil {
		return nil, err
	}
	return withinLimits(o.FileName(path), t.render)
}

func (t *tree) render() (*Result, error) {
	tailored := t.Always || t.Output != nil || len(t.Roots)+len(t.Exclude)+len(t.Vars) > 0
	if text, _ := t.read(t.dir); !isDir(t.dir) && (!tailored || len(bytes.TrimSpace(text)) == 0) {
		return nil, nil
	}
	all := t.scan(t.dir)
	if !tailored && all.plain() {
		return nil, nil
	}

	defer lockLibraries()()
	c, err := t.choose(all)
	if err != nil {
		return nil, err
	}
	if err := c.checkDestination(); err != nil {
		return nil, err
	}

	c.applyKyverno()
	c.addUnvisited(all)
	if t.Output == nil {
		c.noteOtherCharts(all)
	}

	r := c.result()
	r.scanned = all
	r.Inputs = slices.Sorted(maps.Keys(t.inputs))
	r.Top = t.top
	return r, nil
}

func (c *cluster) result() *Result {
	r := &Result{Documents: c.documents(), Cluster: c.name(), Revisions: c.revisions, Coverage: c.Coverage}
	r.RemoteReleases = sortedUnion(c.remoteReleases, nil)
	r.LeavesOutRoots = c.leavesOutRoots
	r.Followed = c.followed
	c.noteRootWorkloads()

	slices.SortFunc(c.gaps, func(a, b Gap) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line), cmp.Compare(a.Text, b.Text))
	})
	r.Gaps = slices.Compact(c.gaps)
	r.Partial = c.Alone || slices.ContainsFunc(r.Gaps, func(g Gap) bool { return g.Cause == Failed || g.Cause == Remote || g.Cause == Skipped })
	if c.Destination != "" {
		r.OtherDestinations = slices.DeleteFunc(c.destinationNames(), func(name string) bool { return name == c.Destination })
	}
	return r
}
