package downgrade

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

	"github.com/weirnet/weir/pkg/atomicfile"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/filesource/lastgood"
	"github.com/weirnet/weir/pkg/identity/cache"
	"github.com/weirnet/weir/pkg/source"
)

// BackupDir, below the data directory, gets a copy of the policies of the API, because the
// first release forgets them at a reboot. No agent reads it.
const BackupDir = "policies.before-downgrade"

const startOnce = "start this version once, and stop it when weir status is ok"

// Plan is the conversion of one node.
type Plan struct {
	// Obstacles each name an object and the next step. Apply is safe only without any.
	Obstacles []string
	// Policies are the texts of the policies of the API, by file name.
	Policies map[string][]byte

	dataDir, stateDir string
	indexed           bool              // false: the state has the form of the first release already
	nameLabels        map[string]string // by namespace, the name label that its object spells out
	nameSelectors     []nameSelector
}

func (p *Plan) data(name string) string  { return filepath.Join(p.dataDir, name) }
func (p *Plan) state(name string) string { return filepath.Join(p.stateDir, name) }

func (p *Plan) refuse(format string, args ...any) {
	p.Obstacles = append(p.Obstacles, fmt.Sprintf(format, args...))
}

// Prepare reads the state of a stopped agent.
func Prepare(dataDir, stateDir string) *Plan {
	p := &Plan{Policies: map[string][]byte{}, dataDir: dataDir, stateDir: stateDir, nameLabels: map[string]string{}}
	index := p.readIndex()

	for id, file := range index.API {
		for _, version := range file.Versions {
			p.addPolicy(id, version, index.Keys)
		}
	}
	for dir, folder := range index.Sources {
		p.checkFolder(dir, folder, index.Keys)
	}

	for id, file := range index.Shared {
		p.refuse("%s is in several files, and the first release may take another than %s; keep only one", id, file)
	}
	if len(index.Keys) > 0 {
		p.refuse("policies depend on the labels %s, which the first release leaves out of identities; add them to --labels",
			strings.Join(index.Keys, ", "))
	}
	p.checkNamespaceNames()

	slices.Sort(p.Obstacles)
	p.Obstacles = slices.Compact(p.Obstacles)
	return p
}

// readIndex reads the index of sources, and changes no file. So it cannot use lastgood.Open, which renames damaged ones.
func (p *Plan) readIndex() (index lastgood.Index) {
	path := p.data("sources/index.json")
	text, err := readFile(path)
	_, noCopy := os.Stat(p.state("sources.json"))
	if errors.Is(err, fs.ErrNotExist) {
		policies, _ := os.ReadDir(p.data("policies")) // missing after a conversion
		if noCopy != nil && len(policies) == 0 {
			return index
		}
	}

	var file struct {
		Sum   string          `json:"sha256"`
		Index json.RawMessage `json:"index"`
	}
	intact := err == nil && json.Unmarshal(text, &file) == nil && lastgood.Sum(file.Index) == file.Sum
	if !intact || json.Unmarshal(file.Index, &index) != nil {
		p.refuse("%s is missing or damaged, so the policies in force are not known; check --data-dir, or %s", path, startOnce)
		return lastgood.Index{}
	}

	if _, notBegun := os.Stat(p.state("policies")); noCopy != nil && notBegun != nil {
		p.refuse("the agent of %s has not used %s since the boot, so the first release might not find the policies of the API there %v; check --run-dir and --state-dir, or %s",
			p.dataDir, p.stateDir, slices.Sorted(maps.Keys(index.API)), startOnce)
	}
	p.indexed = true
	return index
}

func (p *Plan) addPolicy(id string, version lastgood.Version, keys []string) {
	name := strings.ReplaceAll(id, "/", "_") + ".yaml" // the first release replaces a policy only under this name
	if len(name+atomicfile.TempSuffix) > 255 {
		p.refuse("%s of the API has too long a name for the first release; apply it under a shorter one", id)
		return
	}

	// After an interrupted Apply only the last copy is left.
	copies := []string{p.data("policies/" + version.Name), p.data("policies.copy/" + version.Name), p.state("policies/" + name)}
	for _, path := range copies {
		if text, err := readFile(path); err == nil && lastgood.Sum(text) == version.Sum {
			p.Policies[name] = text
			p.checkText("the API", text, keys)
			return
		}
	}
	p.refuse("the stored text of %s of the API is lost; apply the policy again, or delete it", id)
}

// checkFolder makes sure that a folder holds what is in force, because the first release has
// no last good versions at its start.
func (p *Plan) checkFolder(dir string, folder *lastgood.Source, keys []string) {
	if dir == source.Kubernetes {
		p.refuse("the first release reads no API server%s; move the objects to --source-dir, and start without --kubeconfig and --in-cluster",
			policyList(slices.Collect(maps.Values(folder.Files))...))
		return
	}
	if !folder.Unknown.IsZero() {
		p.refuse("the objects in force from %s are not known; %s", dir, startOnce)
	}

	for path, file := range folder.Files {
		if !slices.ContainsFunc(file.Versions, func(v lastgood.Version) bool { return v.Objects > 0 }) {
			continue
		}
		text, err := readFile(path)
		switch {
		case path != dir && filepath.Dir(path) != filepath.Clean(dir):
			p.refuse("%s is in a subfolder, which the first release does not read%s; move it to %s", path, policyList(file), dir)
		case err != nil || len(file.Versions) > 1 || lastgood.Sum(text) != file.Versions[0].Sum:
			p.refuse("%s is missing or differs from the version in force%s; correct it, %s", path, policyList(file), startOnce)
		default:
			p.checkText(path, text, keys)
		}
	}
}

func policyList(files ...*lastgood.File) string {
	var ids []string
	for _, file := range files {
		for _, version := range file.Versions {
			for _, policy := range version.Policies {
				ids = append(ids, policy.ID)
			}
		}
	}
	if len(ids) == 0 {
		return ""
	}
	slices.Sort(ids)
	return " (" + strings.Join(ids, ", ") + ")"
}

// Apply moves the state. Call cache.WriteWhole first.
func (p *Plan) Apply() error {
	if err := p.moveIdentities(); err != nil || !p.indexed {
		return err
	}

	if err := os.RemoveAll(p.data(BackupDir)); err != nil {
		return err
	}
	if err := errors.Join(p.writePolicies(p.data(BackupDir)), p.writePolicies(p.state("policies"))); err != nil {
		return err
	}

	// The records of endpoints have their settings too. The index goes last, because a
	// repeated conversion starts from it.
	moved := []string{p.data(endpoint.SettingsDir), p.data("policies"), p.data("policies.copy"), p.state("sources.json"), p.data("sources")}
	for _, path := range moved {
		if err := os.RemoveAll(path); err != nil {
			return err
		}
	}
	return atomicfile.DirSync(p.dataDir, 0o750)
}

func (p *Plan) writePolicies(dir string) error {
	if err := atomicfile.DirSync(dir, 0o700); err != nil {
		return err
	}
	for name, text := range p.Policies {
		if err := atomicfile.WriteSync(filepath.Join(dir, name), text, 0o600); err != nil {
			return err
		}
	}
	return nil
}

func (p *Plan) moveIdentities() error {
	text, err := os.ReadFile(p.data(cache.FileName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := atomicfile.WriteSync(p.state("local_allocator_state.json"), text, 0o600); err != nil {
		return err
	}
	return os.Remove(p.data(cache.FileName))
}

// readFile refuses a pipe, which would block.
func readFile(path string) ([]byte, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	return os.ReadFile(path)
}
