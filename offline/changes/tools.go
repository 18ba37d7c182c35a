package changes

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/offline/yamltext"
)

// checkToolInputs names each changed input of a tool that makes policies and is not run, and returns these files.
// Any value may reach a policy in such a tool, so it does not matter what has changed.
func (c *comparison) checkToolInputs() map[string]bool {
	named := map[string]bool{}
	if len(c.changed) == 0 {
		return named
	}

	tools := c.old.inputsOfPolicyTools()
	maps.Copy(tools, c.now.inputsOfPolicyTools())
	for _, name := range c.changed {
		switch tool, isInput := tools[name]; {
		case c.changesOnlyComments(name):
		case isInput:
			named[name] = true
			c.notJudged(name, 0, "the file has changed and may go into policies, but "+tool.Name+" is not run; "+tool.Advice())
		case c.isTemplateOfPolicyValues(name):
			named[name] = true
			c.notJudged(name, 0, "these values have changed and may go into policies, but their template is not run; "+
				"set render in .weir.yaml to the command that prints the objects")
		}
	}
	return named
}

func (c *comparison) changesOnlyComments(name string) bool {
	return withoutComments(c.old.text(name)) == withoutComments(c.now.text(name))
}

// isTemplateOfPolicyValues reports whether an unknown tool makes values from a file, and a chart may make policies from those.
func (c *comparison) isTemplateOfPolicyValues(name string) bool {
	if !valuesName.MatchString(name) || c.now.isTemplate(name) || c.now.isBroken(name) || c.now.hasRead(name) || c.now.isNeverInput(name) {
		return false
	}

	text := slices.Concat(c.old.text(name), []byte("\n---\n"), c.now.text(name))
	if _, err := yamltext.ParseObjects(text); err == nil && yamltext.HasExtension(name) {
		return false
	}

	usesValues := func(paths []string) bool { return len(paths) > 0 }
	return policyWord.Match(text) || slices.ContainsFunc(slices.Collect(maps.Values(c.policyValues())), usesValues)
}

// inputsOfPolicyTools returns the tool for each input of those that make policies.
func (s *side) inputsOfPolicyTools() map[string]repo.Tool {
	var tools []repo.Tool
	programs := map[repo.Tool][]string{}
	for _, name := range slices.Sorted(maps.Keys(s.files)) {
		tool := repo.ToolOf(name)
		if tool.Name == "" || s.Runs(tool) || s.Excludes(name) || s.isNeverInput(name) {
			continue
		}
		if programs[tool] == nil {
			tools = append(tools, tool)
		}
		programs[tool] = append(programs[tool], name)
	}

	all := map[string]repo.Tool{}
	definesPolicy := func(name string) bool { return !s.Excludes(name) && policyText(s.text(name)) != "" }
	for _, tool := range tools {
		inputs := s.inputsOf(programs[tool])
		if slices.ContainsFunc(inputs, definesPolicy) {
			for _, name := range inputs {
				all[name] = tool
			}
		}
	}
	return all
}

// inputsOf returns some programs, and the values, templates and charts that they lead to.
func (s *side) inputsOf(programs []string) []string {
	below := map[string][]string{} // by the name of a file or folder
	for name := range s.files {
		below[name] = append(below[name], name)
		for up := name; up != "." && !strings.HasPrefix(path.Base(up), "."); {
			up = path.Dir(up)
			below[up] = append(below[up], name)
		}
	}

	seen := map[string]bool{}
	for _, name := range programs {
		seen[name] = true
	}

	inputs := slices.Clone(programs)
	for i := 0; i < len(inputs); i++ {
		for _, target := range s.pathsIn(inputs[i]) {
			for _, name := range below[target] {
				if !seen[name] && s.needsTool(name) {
					inputs = append(inputs, name)
				}
				seen[name] = true
			}
			delete(below, target)
		}
	}
	return inputs
}

var pathWord = regexp.MustCompile(`[\w-]*[./][\w./-]*`)

// pathsIn returns the files and folders that a file may name.
func (s *side) pathsIn(name string) (paths []string) {
	if s.isTemplate(name) {
		return nil
	}

	dir := path.Dir(name)
	if repo.ToolOf(name) == repo.Helmfile { // it computes most of its paths
		paths = append(paths, path.Clean(strings.TrimSuffix(dir, repo.HelmfileFolder)))
	}

	text := withoutComments(s.text(name))
	for _, at := range pathWord.FindAllStringIndex(text, -1) {
		word := text[at[0]:at[1]]
		if at[1] < len(text) && strings.Contains("${%*", text[at[1]:at[1]+1]) { // the rest is computed
			word = path.Dir(word)
		}
		if strings.Trim(word, "./") != "" {
			paths = append(paths, path.Join(dir, word))
		}
	}
	return paths
}

// needsTool is false for a file whose effect is known without the tool that names it, and for the program of another tool.
func (s *side) needsTool(name string) bool {
	switch {
	case s.isNeverInput(name) || repo.ToolOf(name).Name != "":
		return false
	case s.chartOf(name) != "":
		return true
	case s.isManifest(name):
		text := policyText(s.text(name))
		return !s.followed && yamltext.PolicyKindLine.MatchString(text) && strings.Contains(text, "${")
	}
	return !s.Visited[s.Path(name)]
}

func (s *side) isNeverInput(name string) bool {
	return neverDeployed.MatchString(path.Base(name)) || s.isFixture(name)
}

// isManifest reports whether a file holds objects that need neither Helm nor another tool.
func (s *side) isManifest(name string) bool {
	if !yamltext.HasExtension(name) || s.chartOf(name) != "" {
		return false
	}
	objects, err := yamltext.ParseObjects(s.text(name))
	return repo.IsKustomization(name) || (err == nil && slices.ContainsFunc(objects, isObject))
}
