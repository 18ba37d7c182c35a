package gate

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/offline/lint"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/util/atomicfile"
	"github.com/weirnet/weir/pkg/util/spell"
)

// FileName is the name of the settings in the folder that they describe.
const FileName = ".weir.yaml"

// DiffLevels are the values of FailOnDiff, the strictest last.
var DiffLevels = []string{"never", "opens", "any"}

// Settings has the names of the flags. Paths start at the folder of the file.
type Settings struct {
	NewOnly       bool              `json:"new-only,omitempty"`
	FailOnDiff    string            `json:"fail-on-diff,omitempty"`
	Ignore        []string          `json:"ignore,omitempty"`
	Roots         []string          `json:"root,omitempty"`
	Exclude       []string          `json:"exclude,omitempty"`
	SkipKinds     []string          `json:"skip-kind,omitempty"`
	SkipRemote    bool              `json:"skip-remote,omitempty"`
	PartialCharts bool              `json:"partial-charts,omitempty"`
	Values        []string          `json:"values,omitempty"`
	Set           []string          `json:"set,omitempty"`
	Vars          map[string]string `json:"var,omitempty"`
	UnknownVars   []string          `json:"unknown-var,omitempty"`
	Namespace     string            `json:"namespace,omitempty"`
	Destination   string            `json:"destination,omitempty"`
	ClusterLabels map[string]string `json:"cluster-label,omitempty"`
	KubeVersion   Version           `json:"kube-version,omitempty"`
	APIVersions   []string          `json:"api-versions,omitempty"`
	IngressPods   string            `json:"ingress-pods,omitempty"`
	ClusterName   string            `json:"cluster-name,omitempty"`
	Peers         map[string]string `json:"peer,omitempty"` // paths by name
	KnownAs       string            `json:"known-as,omitempty"`
	Render        string            `json:"render,omitempty"` // a command of the shell; it has no flag
}

// ForRoot returns the settings for another cluster of the same folder. They lack all that describes one cluster.
func (s Settings) ForRoot(root string) Settings {
	return Settings{
		Roots:         []string{root},
		Exclude:       s.Exclude,
		SkipKinds:     s.SkipKinds,
		SkipRemote:    s.SkipRemote,
		PartialCharts: s.PartialCharts,
		UnknownVars:   s.UnknownVars,
		Namespace:     s.Namespace,
		KubeVersion:   s.KubeVersion,
		APIVersions:   s.APIVersions,
	}
}

// Version is a text that must not be written as a number, because YAML reads 1.30 as 1.3.
type Version string

// UnmarshalJSON refuses a number.
func (v *Version) UnmarshalJSON(text []byte) error {
	if err := json.Unmarshal(text, (*string)(v)); err != nil {
		return errors.New("kube-version needs quotes")
	}
	return nil
}

// Load returns the settings of a folder; nil if it has none. shown is the file's name in errors.
func Load(dir, shown string) (*Settings, error) {
	file := filepath.Join(dir, FileName)
	info, err := os.Lstat(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err == nil && (!info.Mode().IsRegular() || info.Size() > 1<<20) {
		return nil, fmt.Errorf("%s is not a regular file of at most 1 MiB; replace it by one", shown)
	}

	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	s, err := parse(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %s", shown, spell.Printable(err.Error()))
	}
	return s, nil
}

func parse(text []byte) (*Settings, error) {
	var s Settings
	if err := yaml.UnmarshalStrict(text, &s); err != nil {
		withoutJargon := strings.NewReplacer(
			"error unmarshaling JSON: ", "",
			"while decoding JSON: ", "",
			"json: ", "",
			"error converting YAML to JSON: ", "",
			"Go struct field ", "",
		)
		cause := withoutJargon.Replace(err.Error())
		return nil, fmt.Errorf("%s; correct it by the keys in https://weirnet.github.io/weir/ci/#settings-in-the-repository", cause)
	}
	return &s, s.Check()
}

// Check refuses values that no command would take.
func (s Settings) Check() error {
	if s.FailOnDiff != "" && !slices.Contains(DiffLevels, s.FailOnDiff) {
		return fmt.Errorf("fail-on-diff %q is not known; give never, opens or any", s.FailOnDiff)
	}
	if s.Namespace != "" && !k8s.ValidNamespace(s.Namespace) {
		return fmt.Errorf("namespace %q is not valid; use at most 63 characters of a-z, 0-9 and -", s.Namespace)
	}

	for _, id := range s.Ignore {
		if !slices.ContainsFunc(lint.Codes(), func(c lint.Code) bool { return c.ID == id && c.Severity() != lint.Error }) {
			return fmt.Errorf("ignore: %q is not the code of a warning or a note; see https://weirnet.github.io/weir/lint/#codes", id)
		}
	}

	if _, err := k8s.ParseIngressPods(s.IngressPods); err != nil {
		return fmt.Errorf("ingress-pods: %w", err)
	}

	for _, name := range slices.Sorted(maps.Keys(s.Peers)) {
		if err := CheckClusterName(name); err != nil {
			return fmt.Errorf("peer: %w", err)
		}
		if path := s.Peers[name]; path == "" || filepath.IsAbs(path) {
			return fmt.Errorf("peer: %s needs a path that starts at this folder", name)
		}
	}
	return nil
}

// CheckClusterName refuses a name that no WeirPeer can have.
func CheckClusterName(name string) error {
	if !k8s.ValidNamespace(name) {
		return fmt.Errorf("%q is not the name of a cluster; use at most 63 characters of a-z, 0-9 and -", name)
	}
	return nil
}

// Save writes the settings into a folder, and returns their text.
func (s Settings) Save(dir string) ([]byte, error) {
	text, err := yaml.Marshal(s)
	if err != nil {
		return nil, err
	}
	text = append([]byte("# How weir policy reads this folder. The keys are its flags, and paths start here.\n"), text...)
	return text, atomicfile.WriteSync(filepath.Join(dir, FileName), text, 0o644)
}
