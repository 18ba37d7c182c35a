package docs

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"
)

// generatedPages repeat the help texts of the programs and the comments of the chart.
var generatedPages = []string{"docs/cli.md", "docs/helm-values.md", "docs/settings.md"}

// homes has the limits that several pages need. Only one page gives the number, and the others link to it.
var homes = []struct{ fact, pattern, page string }{
	{"the idle timeout of UDP", `\b130 (s\b|seconds|idle)`, "node.md"},
	{"the idle timeout of TCP", `\b24 hours`, "node.md"},
	{"the length of the history", `\b35 days`, "flows.md"},
	{"the size of the buffer", `16,384 flows|flows[^.]*16,384`, "flows.md"},
	{"the proxy's queue of access records", `access records[^.]*16,384`, "l7.md"},
	{"the wait for a Pod object of the API server", `waits (up to )?5 s\b`, "node.md"},
	{"the wait for a Pod object in a directory", `waits 2 s\b[^.]*Pod object|directory it waits 2 s\b`, "node.md"},
	{"the time until drift is repaired", `(within|up to) 10 s\b`, "node.md"},
	{"the default of dns-min-ttl", "`dns-min-ttl` \\(5 minutes|(TTL|closes)[^.]*five minutes", "l7.md"},
	{"the renewal of certificates", `eight months`, "operator.md"},
	{"the ports of forwarded clients", `\b61000\b`, "services.md"},
	{"the port of the tunnel", `\b8472\b`, "cluster.md"},
	{"the port of the speakers", `\b7947\b`, "load-balancers.md"},
	{"the source of a pod that calls itself", `169\.254\.42\.1`, "services.md"},
	{"the default of ipcache-entries", `\b512,000`, "node.md"},
	{"the number of identities", `\b65,280`, "cluster.md"},
	{"the threshold of memory-limit", `\b90 %`, "cluster.md"},
}

func TestEachLimitHasOneHome(t *testing.T) {
	texts := map[string]string{}
	for _, p := range readPages(t, "docs/*.md") {
		if slices.Contains(generatedPages, p.name) {
			continue
		}
		text := p.text
		if p.name == "docs/lint.md" {
			text = generatedText.ReplaceAllString(text, "")
		}
		if p.name == "docs/kubernetes.md" || p.name == "docs/mesh.md" { // their tables must suffice to set up a firewall
			text = regexp.MustCompile(`\| (TCP and )?UDP \d+`).ReplaceAllString(text, "")
		}
		texts[strings.TrimPrefix(p.name, "docs/")] = strings.Join(strings.Fields(text), " ")
	}

	for _, home := range homes {
		pattern := regexp.MustCompile(home.pattern)
		var giving []string
		for name, text := range texts {
			if pattern.MatchString(text) {
				giving = append(giving, name)
			}
		}
		assert.Equal(t, []string{home.page}, giving, "only %s gives %s; link to it", home.page, home.fact)
	}
}

// words counts the words of a page. It leaves out the blocks of plain text, which show what a program prints.
func (p page) words() int {
	count := len(strings.Fields(p.text))
	for _, b := range p.blocks {
		if b.language == "text" {
			count -= len(strings.Fields("```text " + b.use + "\n" + b.text + "```"))
		}
	}
	return count
}

func TestBlocksOfOutputDoNotCountAsWords(t *testing.T) {
	const prose = "Run this:\n```sh\nweir status\n```\n"
	const output = "```text output\nall is well\n```\n```text test=TestStatus\nstill well\n```\n"

	assert.Equal(t, 6, newPage(t, "page.md", prose+output).words())
}

// With -v, it prints the words of each part.
func TestTheManualStaysShort(t *testing.T) {
	const mostPages, mostWords = 30, 96_550

	nav := found(`(?s)\nnav:\n(.*)`, readPage(t, "mkdocs.yml").text)
	require.Len(t, nav, 1)
	var parts []map[string]any
	require.NoError(t, yaml.Unmarshal([]byte(nav[0]), &parts))

	total := 0
	for _, part := range parts {
		for title, entries := range part {
			list, err := yaml.Marshal(entries)
			require.NoError(t, err)

			words := 0
			for _, name := range found(`(\S+\.md)\n`, string(list)) {
				words += readPage(t, "docs/"+name).words()
			}
			t.Logf("%6d words: %s", words, title)
			assert.Positive(t, words, title)
			total += words
		}
	}
	t.Logf("%6d words in all", total)
	assert.LessOrEqual(t, len(readPages(t, "docs/*.md")), mostPages, "a task or subject has one page")
	assert.Less(t, total, mostWords, "a sentence belongs in the manual only if it changes what a user does or must expect")
}
