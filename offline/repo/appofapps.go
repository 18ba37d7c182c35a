package repo

import (
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"helm.sh/helm/v4/pkg/chart/common"
)

// maxMissingValues bounds the trials, each of which renders the whole cluster.
const maxMissingValues = 8

var (
	valuePath      = regexp.MustCompile(`(repoURL: .*?)?\.Values\.(\w+(\.\w+)*)`)
	productionName = regexp.MustCompile(`prod[a-z]*`)
)

// completeAppOfApps looks for the values without which a chart of deployers leads nowhere. Whoever installs such
// a chart often gives some by hand, such as the name of the environment. A value stays only if more is deployed with it.
func (t *tree) completeAppOfApps(all *inventory, dir string) {
	if t.countDeployed(dir, t.OwnValues, nil) > 0 {
		return
	}

	files := append(t.commonValues(dir), t.OwnValues...)
	set := t.missingValues(all, dir, files)
	if len(set) > maxMissingValues {
		set = nil
	}
	most := t.countDeployed(dir, files, set)

	environment := productionName.FindString(filepath.Base(production(t.OwnValues)))
	for i := range set {
		if environment == "" || !strings.HasSuffix(set[i], "=") {
			continue
		}
		trial := slices.Clone(set)
		trial[i] += environment
		if n := t.countDeployed(dir, files, trial); n > most {
			set, most = trial, n
		}
	}
	if most == 0 {
		return
	}

	// These values go to every chart, so an unneeded one could replace a default.
	for i := len(set) - 1; i >= 0; i-- {
		trial := slices.Delete(slices.Clone(set), i, i+1)
		if t.countDeployed(dir, files, trial) >= most {
			set = trial
		}
	}
	t.OwnValues = files
	t.Set = append(set, t.Set...)
}

// countDeployed counts the policies and workloads that a chart leads to with some values.
func (t *tree) countDeployed(dir string, files, set []string) int {
	trial := *t
	trial.OwnValues = files
	trial.Set = slices.Concat(set, t.Set)

	var err error
	if trial.values, err = trial.givenValues(); err != nil {
		return 0
	}

	r := &root{dir: dir, paths: []string{dir}}
	r.cluster = trial.deploy(r)
	return r.count((*object).IsPolicy) + r.count((*object).IsWorkload)
}

// commonValues returns the unchosen files of a chart that share no key with another, and so are no alternatives.
func (t *tree) commonValues(dir string) (names []string) {
	keys := map[string][]string{}
	count := map[string]int{}
	for _, file := range t.valuesChoices(dir) {
		values, _ := t.deploy().readValues(file, ".") // a wrong file has no keys
		for key := range values {
			keys[file] = append(keys[file], key)
			count[key]++
		}
	}

	for _, file := range slices.Sorted(maps.Keys(keys)) {
		if !t.isGivenValues(file) && !slices.ContainsFunc(keys[file], func(key string) bool { return count[key] > 1 }) {
			names = append(names, relative(t.dir, file))
		}
	}
	return names
}

// missingValues returns PATH= for each value that a chart reads and nothing sets. A repoURL gets the own address.
func (t *tree) missingValues(all *inventory, dir string, files []string) (set []string) {
	defaults, _ := t.deploy().readValues(dir, "values.yaml") // it is optional
	given, _ := t.deploy().readValues(t.dir, files...)       // the trials fail too
	values := common.Values(mergeValues(defaults, given, t.values))

	for _, file := range all.templates {
		if !inside(dir, file) {
			continue
		}

		text, _ := t.read(file) // likewise
		for _, m := range valuePath.FindAllStringSubmatch(string(text), -1) {
			isAddress, path := m[1] != "", m[2]
			_, noValue := values.PathValue(path)
			_, noTable := values.Table(path)
			switch {
			case noValue == nil || noTable == nil:
			case isAddress:
				set = append(set, path+"="+t.ownAddress())
			default:
				set = append(set, path+"=")
			}
		}
	}
	return sortedUnion(set, nil)
}

// ownAddress returns a URL without credentials that isOwn accepts.
func (t *tree) ownAddress() string {
	if remotes := t.remotes(); len(remotes) > 0 {
		return "https://" + remotes[0]
	}
	return "https://git.invalid/" + filepath.Base(t.top)
}
