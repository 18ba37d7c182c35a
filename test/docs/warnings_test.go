package docs

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestEveryWarningIsExplained(t *testing.T) {
	page, codes := readPage(t, "docs/troubleshooting.md").text, 0
	for path, text := range sources() {
		if strings.HasSuffix(path, "_test.go") || !strings.Contains(text, `/pkg/health"`) {
			continue
		}
		for _, code := range found(`\b[cC]ode\w*(?::| +=) +"([a-z-]+)"`, text) {
			codes++
			assert.True(t, strings.Contains(page, "`"+code+"`"), "docs/troubleshooting.md lacks the warning %s of %s", code, path)
		}
	}
	assert.Greater(t, codes, 30)
}
