package yamltext

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

var path = []string{"spec", "egress"}

func newItem(t testing.TB) *yaml.Node {
	nodes, err := Parse([]byte(`port: "80"`))
	require.NoError(t, err)
	nodes[0].HeadComment = "why"
	return nodes[0]
}

// Each case has the expected insertion between « and ».
var insertions = map[string]string{
	"block":            "# top\nspec:\n  egress:\n    - a: 1   # mine\n      # more\n«    # why\n    - port: \"80\"\n»\n  # next\n  ingress: []\n",
	"dashes at key":    "spec:\n  egress:\n  - a:\n    - 1\n«  # why\n  - port: \"80\"\n»  other: 1\n",
	"CRLF":             "spec:\r\n  egress:\r\n  - a\r\n«  # why\r\n  - port: \"80\"\r\n»",
	"no final newline": "spec:\n  egress:\n  - a«\n  # why\n  - port: \"80\"»",
	"more documents":   "spec:\n  egress:\n  - a\n«  # why\n  - port: \"80\"\n»---\nspec:\n  egress:\n  - a\n",
	"missing list":     "spec:\n    a:\n      b: 1\n«    egress:\n      # why\n      - port: \"80\"\n»kind: x\n",
	"list without any": "spec:\n  egress: # none\n«    # why\n    - port: \"80\"\n»  a: 1\n",
	"empty flow list":  "spec:\n  egress: [«{port: \"80\"}»] # none\n",
	"flow list":        "\ufeff{ü: 1, spec: {egress: [«{port: \"80\"}, »a]}}",
	"flow mapping":     "spec: {«egress: [{port: \"80\"}], »a: 1}\n",
	"JSON":             "{\"spec\": {«\"egress\": [{\"port\":\"80\"}],»\n\t\"a\": 1}}\n",
	"low bracket":      "spec:\n  egress:\n«  # why\n  - port: \"80\"\n»  - {a: 1,\n  }\n",
	"kept blank lines": "spec:\n  egress:\n«  # why\n  - port: \"80\"\n»  - |+\n    text\n\n",
}

func beforeAndAfter(marked string) (before []byte, after string) {
	head, rest, _ := strings.Cut(marked, "«")
	inserted, tail, _ := strings.Cut(rest, "»")
	return []byte(head + tail), head + inserted + tail
}

func TestAnItemFollowsTheStyleOfItsText(t *testing.T) {
	for name, marked := range insertions {
		t.Run(name, func(t *testing.T) {
			before, after := beforeAndAfter(marked)
			edited, err := Item(before, 0, path, newItem(t))
			require.NoError(t, err)
			require.Equal(t, after, string(edited))
		})
	}
}

func TestSharedAndOddListsAreRefused(t *testing.T) {
	for _, text := range []string{
		"spec:\n  egress: &rules [a]\nother: *rules\n",
		"other: &rules [a]\nspec:\n  egress: *rules\n",
		"spec: &spec\n  egress: [a]\nother: *spec\n",
		"base: &base {egress: [a]}\nspec:\n  <<: *base\n",
		"spec:\n  egress: null\n",
		"spec:\n  egress: text\n",
		"kind: x\n",
		"",
	} {
		_, err := Item([]byte(text), 0, path, newItem(t))
		require.ErrorIs(t, err, ErrNoPlace, text)
	}
}

func TestADocumentComesLast(t *testing.T) {
	for _, marked := range []string{"«b: 2\n»", "# only this\n«b: 2\n»", "a: 1\r\n«---\r\nb: 2\r\n»", "a: 1«\n---\nb: 2»", "a: 1\n...\n«---\nb: 2\n»"} {
		before, after := beforeAndAfter(marked)
		edited, err := Document(before, "b: 2\n")
		require.NoError(t, err, marked)
		require.Equal(t, after, string(edited))
	}
}

func FuzzItem(f *testing.F) {
	for _, marked := range insertions {
		before, _ := beforeAndAfter(marked)
		f.Add(before)
	}

	f.Fuzz(func(t *testing.T, text []byte) {
		edited, err := Item(text, 0, path, newItem(t))
		if err != nil {
			return
		}

		same := 0
		for same < len(text) && text[same] == edited[same] {
			same++
		}
		require.True(t, bytes.HasSuffix(edited, text[same:]), "the edit is not one insertion: %q", edited)
		require.Contains(t, string(edited), `"80"`)
	})
}
