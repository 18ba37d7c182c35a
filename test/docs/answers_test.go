package docs

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// transcribed matches a command on a terminal and its answer in a transcript.
var transcribed = regexp.MustCompile(`(?m)^(\$ weir .*\n)((?:  >.*\n)+)`)

// The transcripts are compared with the program by cli/cmd, and by test/laptop for commands that need a cluster.
// A block has one whole answer, with or without the line of its command.
func TestThePagesShowRecordedAnswers(t *testing.T) {
	recorded := map[string]bool{}
	for _, transcript := range readPages(t, "cli/cmd/testdata/answers/*.txt", "test/laptop/testdata/answers.txt") {
		for _, entry := range transcribed.FindAllStringSubmatch(transcript.text, -1) {
			var answer string
			for line := range strings.Lines(entry[2]) {
				answer += strings.TrimPrefix(strings.TrimPrefix(line, "  >"), " ")
			}
			recorded[answer], recorded[entry[1]+answer] = true, true
		}
	}

	for _, p := range readPages(t, "README.md", "docs/chained.md", "docs/enforcement.md", "docs/suggest.md") {
		require.NotEmpty(t, p.blockOf(t, t.Name()))
		for _, b := range p.blocks {
			if b.use == "test="+t.Name() {
				assert.True(t, recorded[b.text], "%s:%d: no transcript has this answer; copy the present one", p.name, b.line)
			}
		}
	}
}
