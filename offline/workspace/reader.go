package workspace

import (
	"cmp"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/gate"
	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/pkg/source"
)

// reader holds what must be the same for both sides of a comparison. A single side has its own.
type reader struct {
	options     Options
	settings    gate.Settings // of the new side; they say which objects count
	hasSettings bool
	checkouts   []checkout

	clusterName string                      // empty until a side has been read
	added       map[string]*folder.Rendered // the paths that are read together with a side

	isPeer        bool     // it reads another cluster of the mesh
	folderName    string   // see Side.nameOfFolder; of the new side
	otherClusters []string // in another environment: the chosen cluster and its peers, which are not read
}

func newReader(options Options) *reader {
	return &reader{options: options, added: map[string]*folder.Rendered{}}
}

// useSettings takes nil for a folder without settings.
func (r *reader) useSettings(s *gate.Settings) {
	r.settings = orEmpty(s)
	r.hasSettings = s != nil
}

func (r *reader) warn(warnings ...source.Problem) {
	if r.options.Warn != nil {
		r.options.Warn(warnings...)
	}
}

func (r *reader) skipsRemote() bool { return r.options.SkipRemote.Or(r.settings.SkipRemote) }

func (r *reader) skippedKinds() []string {
	return slices.Concat(r.settings.SkipKinds, r.options.SkipKinds)
}

func (r *reader) ingressPods() string { return cmp.Or(r.options.IngressPods, r.settings.IngressPods) }

// clusterNameFlag takes a name of the settings for a given one.
func (r *reader) clusterNameFlag() Flag[string] {
	flag := r.options.ClusterName
	return Flag[string]{Value: flag.Or(r.settings.ClusterName), Given: flag.Given || r.settings.ClusterName != ""}
}

// fileName returns the name under which a file is shown.
func (r *reader) fileName(path string) string {
	for _, c := range r.checkouts {
		if rest, ok := strings.CutPrefix(path, c.dir); ok {
			path = c.label + filepath.ToSlash(filepath.Clean("."+rest))
		}
	}
	return PrintableName(path)
}

// readStream returns the text of a stream, with the variables filled in.
func (r *reader) readStream(path string) ([]byte, error) {
	text, err := r.options.Streams.read(path)
	if err != nil || len(r.options.Vars) == 0 {
		return text, err
	}
	return []byte(repo.Fill(string(text), r.options.Vars)), nil
}

// CollectLess makes the garbage collector run less often until restore is called. The YAML
// parser allocates many times the memory that is kept.
func CollectLess() (restore func()) {
	was := debug.SetGCPercent(300)
	return func() { debug.SetGCPercent(was) }
}
