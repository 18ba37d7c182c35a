package filesource

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestN05ANamespaceThatContradictsItsNameIsTold(t *testing.T) {
	s, _, _, dir := newSource(t)
	put(t, dir, "a.yaml", "apiVersion: v1\nkind: Namespace\nmetadata: {name: right, labels: {kubernetes.io/metadata.name: right}}\n---\n"+
		"apiVersion: v1\nkind: Namespace\nmetadata: {name: silent, labels: {team: red}}\n---\n"+
		"apiVersion: v1\nkind: Namespace\nmetadata: {name: shop, labels: {kubernetes.io/metadata.name: ops}}\n---\n"+
		"apiVersion: v1\nkind: Namespace\nmetadata: {name: empty, labels: {kubernetes.io/metadata.name: ''}}\n")
	scan(t, s)
	var told []string
	for _, p := range s.Problems() {
		require.True(t, p.Warning && p.NotTaken, p)
		require.Equal(t, "metadata.labels", p.Field)
		told = append(told, p.Text)
	}
	require.Equal(t, []string{
		`kubernetes.io/metadata.name is "ops" but counts as "shop", because the API server always sets this label to the name; correct or remove the label (Namespace shop)`,
		`kubernetes.io/metadata.name is "" but counts as "empty", because the API server always sets this label to the name; correct or remove the label (Namespace empty)`,
	}, told)
	for _, w := range s.cfg.Warnings.List() {
		require.Equal(t, "not-taken", w.Code)
		require.True(t, strings.HasPrefix(w.Next, "correct the object; "), w.Next)
	}
	require.Len(t, s.cfg.Warnings.List(), 2)
}
