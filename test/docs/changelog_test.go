package docs

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// changelogSections returns the text of each release, by its heading.
func changelogSections(t *testing.T) map[string]string {
	t.Helper()
	sections := map[string]string{}
	for _, section := range strings.Split(readPage(t, "CHANGELOG.md").text, "\n## ")[1:] {
		heading, text, _ := strings.Cut(section, "\n")
		sections[heading] = text
	}
	assert.NotEmpty(t, sections)
	return sections
}

func TestEachReleaseOfTheChangelogHasItsDate(t *testing.T) {
	sections := changelogSections(t)
	releases := found(`(?m)^[0-9a-f]+ (\S+)$`, readPage(t, "test/compat/releases.txt").text)
	assert.Len(t, releases, len(sections)-1, "only the coming release is not in releases.txt")

	for _, release := range releases {
		assert.Regexp(t, `^\nReleased on \d{4}-\d\d-\d\d\.`, sections[release], release)
	}
}
