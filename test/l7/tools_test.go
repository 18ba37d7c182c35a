package l7

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/weirnet/weir/cli/lab"
)

// runTool runs a command line without quotes in a namespace, and returns all of its output.
func runTool(ns lab.Netns, input, format string, args ...any) (out string, err error) {
	words := strings.Fields(fmt.Sprintf(format, args...))
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Stdin = strings.NewReader(input)
	err = ns.Do(func() error {
		text, err := cmd.CombinedOutput()
		out = string(text)
		return err
	})
	return out, err
}

// agentDiesUnderTools lets each run of dig and curl send a batch, with a new socket for each
// request and without retries. Four of five batches are allowed.
func (w *world) agentDiesUnderTools(t *testing.T) {
	batches, size := rounds(5, 125), rounds(20, 100)
	verdict := func(out string, err error, allowed, forbidden string) error {
		switch {
		case err == nil && strings.Count(out, allowed) == size:
			return nil
		case err == nil && strings.Count(out, forbidden) == size:
			return errForbidden
		}
		return fmt.Errorf("%v: %s", err, out)
	}
	underLoad(t, batches, func() { w.restartAgent(t) }, func(i int, word string) error {
		query := fmt.Sprintf("@%s x.%s.test TXT\n", w.near.Addresses[i%2], word)
		out, err := runTool(w.client.Netns, strings.Repeat(query, size), "dig -r +tries=1 +timeout=60 +nocookie -f -")
		return verdict(out, err, "ANSWER: 1,", "status: REFUSED")
	}, func(i int, word string) error {
		out, err := runTool(w.client.Netns, "", "curl -q -sS -m 60 --noproxy * -H Connection:close -w <%%{http_code},%%{num_connects}> http://%s/%s/[1-%d]",
			at(w.near, i%2, portBoth), word, size)
		return verdict(out, err, "<200,1>", "<403,1>")
	})
	t.Logf("dig and curl each sent at least %d allowed and %d forbidden requests", batches*size*4/5, batches*size/5)
}
