package export

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/pkg/flow"
)

// entry is one export as it is written in the settings; docs/flows.md explains the fields.
type entry struct {
	Path      string        `json:"path"`
	Allow     []flow.Filter `json:"allow"`
	Deny      []flow.Filter `json:"deny"`
	Mask      []string      `json:"mask"`
	End       time.Time     `json:"end"`
	MaxSizeMB uint16        `json:"maxSizeMB"`
	MaxAge    string        `json:"maxAge"`
	MaxFiles  uint16        `json:"maxFiles"`
	Compress  bool          `json:"compress"`
}

// target is an entry that is ready to run.
type target struct {
	entry  entry
	wanted func(*flow.Flow) bool
	mask   flow.Mask
	file   file
}

// readSettings returns the targets by their paths.
func readSettings(path string) (map[string]*target, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var settings struct {
		Exports []entry `json:"exports"`
	}
	if err := yaml.UnmarshalStrict(text, &settings); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if settings.Exports == nil { // the file may be half written
		return nil, fmt.Errorf("%s: the list exports is missing; write \"exports: []\" for none", path)
	}
	targets := map[string]*target{}
	for i, e := range settings.Exports {
		t, err := e.target()
		if err == nil && targets[t.file.path] != nil {
			err = errors.New("path: an earlier export has the same one")
		}
		if err != nil {
			return nil, fmt.Errorf("%s: exports[%d]: %w", path, i, err)
		}
		targets[t.file.path] = t
	}
	return targets, nil
}

func (e entry) target() (t *target, err error) {
	if !filepath.IsAbs(e.Path) {
		return nil, fmt.Errorf("path: %q is not an absolute path", e.Path)
	}
	t = &target{entry: e, file: file{
		path: filepath.Clean(e.Path), maxSize: int64(cmp.Or(e.MaxSizeMB, 10)) << 20, maxFiles: int(cmp.Or(e.MaxFiles, 5)), compress: e.Compress,
	}}
	if t.file.maxAge, err = time.ParseDuration(cmp.Or(e.MaxAge, "0")); err != nil || t.file.maxAge < 0 {
		return nil, fmt.Errorf("maxAge: %q is not a duration such as 24h", e.MaxAge)
	}
	if t.mask, err = flow.NewMask(e.Mask); err != nil {
		return nil, err
	}
	match, err := flow.CompileFilters(e.Allow, e.Deny)
	t.wanted = func(f *flow.Flow) bool { return f.Loss == flow.LossReader || match(f) } // no filter hides the export's own loss
	return t, err
}
