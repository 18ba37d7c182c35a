package changes

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
)

// selectingClients selects the label example.com/client=db, and any value of the label open.
func selectingClients() *selection {
	subject := labels.NewSelector(
		labels.Requirement{Key: "example.com/client", Operator: labels.In, Values: []string{"db"}},
		labels.Requirement{Key: "open", Operator: labels.Exists},
	)
	return newSelection([]Reading{{Policies: []*types.Policy{{Subject: subject}}}})
}

func TestOnlyTheLabelsOfPodsAndNamespacesCanAlterAVerdict(t *testing.T) {
	for path, counts := range map[string]bool{
		".podLabels.example.com/client":                        true,
		`[0].podLabels.example\.com/client`:                    true,
		".controllers.main.pod.labels.example.com/client":      true,
		".spec.template.metadata.labels.example.com/client":    true,
		".alertmanager.podMetadata.labels.example.com/client":  true,
		".ingress.podLabels.example.com/client":                true,
		".service.main.extraLabels.example.com/client":         true,
		".namespaceLabels.open":                                true,
		".service.labels.example.com/client":                   false,
		".volumeClaimTemplates[0].metadata.labels.open":        false,
		".groups[0].rules[1].labels.open":                      false,
		".affinity.labelSelector.matchLabels.open":             false,
		".podLabels.client":                                    false,
		".podAnnotations.example.com/client":                   false,
		".metrics.serviceMonitor.additionalLabels.open":        false,
		".metrics.serviceMonitor.relabelings[0].targetLabel.a": false,
	} {
		require.Equal(t, counts, selectingClients().changedSetting(nil, leaves{path: "db"}) != "", path)
	}
}

func TestALabelIsFoundInAnyLanguage(t *testing.T) {
	for text, counts := range map[string]bool{
		`labels = { "example.com/client" = "db" }`:                           true,
		`set { name = "podLabels.example\\.com/client"  value = "db" }`:      true,
		`{ metadata+: { labels+: { team: 'a', open: 'x' } } }`:               true,
		`[{"op": "remove", "path": "/metadata/labels/example.com~1client"}]`: true,
		`podLabels: team=a,example.com/client=db`:                            true,
		`labels = { "example.com/client" = "cache" }`:                        false,
		`labels: {team: a}, selector: {matchLabels: {open: x}}`:              false,
		`open = true`: false,
	} {
		require.Equal(t, counts, len(selectingClients().labelsInText(text)) > 0, text)
	}
}

func FuzzNoTextHidesALabelThatFollowsIt(f *testing.F) {
	f.Add("selector:\n  matchLabels: {open: a}\nlabels")
	s := selectingClients()
	f.Fuzz(func(t *testing.T, text string) {
		more := text + "\nend: of text\nlabels:\n  example.com/client: db"
		require.NotEmpty(t, firstChange(s.labelsInText(text), s.labelsInText(more)))
	})
}
