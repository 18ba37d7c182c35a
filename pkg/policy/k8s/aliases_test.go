package k8s

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestManyObjectsMayShareASmallAnchorButNotAHugeOne(t *testing.T) {
	head := "apiVersion: v1\nkind: List\nx:\n- &a0 {k: v}\n"
	for i := range 20 {
		head += fmt.Sprintf("- &a%d {<<: [*a%d, *a%[2]d]}\n", i+1, i)
	}
	for _, separator := range []string{"- ", "---\n"} {
		text := func(anchor string) []byte {
			return []byte(head + "items:\n" + strings.Repeat(separator+"{apiVersion: v1, kind: Pod, metadata: {labels: *"+anchor+"}}\n", 500))
		}
		docs, err := Split(text("a4"), "a.yaml")
		require.NoError(t, err)
		require.Len(t, docs, 500)
		docs, err = Split(text("a20"), "a.yaml")
		require.ErrorContains(t, err, "aliases")
		require.Less(t, len(docs), 10)
	}
}
