package repo

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"
)

const sourceIgnore = ".sourceignore"

// markIgnored marks the objects whose files Flux leaves out of a GitRepository. path is the one that the deployer names.
func (c *cluster) markIgnored(deployer *object, ref reference, path string, objects []*object) {
	if ref.Kind != "GitRepository" {
		return
	}

	// The rules start at git's top, although a path such as "./" also fits the folder that is read.
	top, _ := c.baseOf(deployer, path)
	if exists(filepath.Join(c.top, ".git")) && exists(filepath.Join(c.top, path)) {
		top = c.top
	}

	ofSource := ""
	if source := c.find(ref.Kind, cmp.Or(ref.Namespace, deployer.Namespace()), ref.Name); source != nil {
		ofSource = source.Text("spec", "ignore")
	}

	for _, o := range objects {
		// The source overrules all files.
		parts := strings.Split(relative(top, o.file), "/")
		ignored := applyIgnoreFiles(top, parts, c.ignoreRulesIn)
		if applyIgnoreRules(ofSource, parts, ignored) {
			o.leftOutBy = "the ignore rules of Flux"
		}
	}
}

// isIgnoredByGit reads the rules itself, because the copy of a revision is no repository to git.
func (t *tree) isIgnoredByGit(file string) bool {
	return applyIgnoreFiles(t.top, strings.Split(relative(t.top, file), "/"), func(dir string) string {
		text, _ := t.read(filepath.Join(dir, ".gitignore")) // most folders have none
		return string(text)
	})
}

// applyIgnoreFiles applies the rules of each folder from dir down to a file. Deeper ones overrule higher ones.
func applyIgnoreFiles(dir string, file []string, rulesIn func(dir string) string) (ignored bool) {
	for i, part := range file {
		ignored = applyIgnoreRules(rulesIn(dir), file[i:], ignored)
		dir = filepath.Join(dir, part)
	}
	return ignored
}

func (c *cluster) ignoreRulesIn(dir string) string {
	rules, known := c.ignoreRules[dir]
	if known {
		return rules
	}

	file := filepath.Join(dir, sourceIgnore)
	if exists(file) {
		text, err := c.read(file)
		if err != nil {
			c.fail(file, 0, err)
		}
		c.Visited[file] = true
		rules = string(text)
	}
	c.ignoreRules[dir] = rules
	return rules
}

// applyIgnoreRules returns what the last matching line says of a file, or else ignored. The lines have the form
// of .gitignore. Unlike git, Flux judges each file by itself, so "!" also works below an ignored folder.
func applyIgnoreRules(rules string, file []string, ignored bool) bool {
	for line := range strings.Lines(rules) {
		pattern, includes := strings.CutPrefix(strings.TrimRight(line, " \r\n"), "!")
		pattern, onlyFolders := strings.CutSuffix(pattern, "/")
		if pattern == "" || strings.HasPrefix(line, "#") {
			continue
		}

		if !strings.Contains(pattern, "/") {
			pattern = "**/" + pattern
		}
		if onlyFolders {
			pattern += "/*"
		}
		if matchesParts(strings.TrimPrefix(pattern, "/")+"/**", file) {
			ignored = !includes
		}
	}
	return ignored
}

// matchesParts matches the parts of a path against a pattern, in which ** stands for any number of them.
func matchesParts(pattern string, parts []string) bool {
	reached := make([]bool, len(parts)+1) // by the number of parts that the pattern so far can match
	reached[0] = true

	for step := range strings.SplitSeq(pattern, "/") {
		next := make([]bool, len(reached))
		for n := range next {
			if step == "**" {
				next[n] = slices.Contains(reached[:n+1], true)
			} else if n > 0 {
				next[n] = reached[n-1] && matches(step, parts[n-1])
			}
		}
		reached = next
	}
	return reached[len(parts)]
}
