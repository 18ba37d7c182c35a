package ingest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/source/objects"
)

func TestTheSubjectsOfAWrongPolicy(t *testing.T) {
	const cnp, ccnp, a = "CiliumNetworkPolicy", "CiliumClusterwideNetworkPolicy", "{matchLabels: {app: a}}"
	for _, c := range []struct{ kind, fields, want string }{
		{cnp, "spec: {endpointSelector: " + a + ", ingres: []}", "x/a"},
		{cnp, "spec: {endpointSelector: " + a + "}, specs: [{endpointSelector: {matchLabels: {app: b}}}]", "x/a x/b"},
		{cnp, "spec: {endpointSelector: {matchLabels: {app: a, controller-uid: u}}}", "x/a"},
		{cnp, "spec: {endpointSelector: {matchLabel: {app: a}}}", "x/a x/b"},
		{cnp, "spec: {endpointSelector: {matchLabels: {io.kubernetes.pod.namespace: 'y'}}}", ""},
		{cnp, "specs: 1", "x/a x/b"},
		{ccnp, "specs: [{endpointSelector: " + a + "}]", "x/a y/a"},
		{ccnp, "spec: {nodeSelector: {}}", ""},
		{ccnp, "spec: {}", "x/a x/b y/a"},
		{"AdminNetworkPolicy", "spec: {subject: {pods: {namespaceSelector: {}, podSelector: " + a + "}}}", "x/a y/a"},
	} {
		key, metadata := "p", "{name: p}"
		if c.kind == cnp {
			key, metadata = "x/p", "{name: p, namespace: x}"
		}
		text, err := yaml.YAMLToJSON(fmt.Appendf(nil, "{apiVersion: cilium.io/v2, metadata: %s, %s}", metadata, c.fields))
		require.NoError(t, err)
		subjects := intendedSubjects(objectPath(c.kind, key), string(text), objects.Options{Labels: labels.DefaultFilter()})
		selected := slices.DeleteFunc([]string{"x/a", "x/b", "y/a"}, func(pod string) bool {
			ls := labels.PodLabels(labels.Pod{Namespace: pod[:1], Cluster: "default", Labels: map[string]string{"app": pod[2:]}})
			return !slices.ContainsFunc(subjects, func(s labels.Selector) bool { return s.Matches(ls) })
		})
		assert.Equal(t, c.want, strings.Join(selected, " "), "%s %s", c.kind, c.fields)
	}
}
