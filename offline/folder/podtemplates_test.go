package folder

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/source"
)

const wholeTemplate = "{metadata: {labels: {app: a}}, spec: {containers: [{image: a, ports: [{name: http, containerPort: 80}]}]}}"

func foreignOf(kind, spec string) string {
	return fmt.Sprintf("{apiVersion: example.com/v1, kind: %s, metadata: {name: w, namespace: shop}, spec: {%s}}", kind, spec)
}

func TestAPodTemplateIsReadByItsShape(t *testing.T) {
	for name, c := range map[string]struct {
		spec  string
		pods  []string
		warns bool
	}{
		"like a Deployment":     {"selector: {}, template: " + wholeTemplate, []string{"shop/w"}, false},
		"without a selector":    {"template: " + wholeTemplate, []string{"shop/w"}, true},
		"deep inside":           {"jobTargetRef: {template: " + wholeTemplate + "}", []string{"shop/w"}, true},
		"several, in a mapping": {"roles: {Master: {template: " + wholeTemplate + "}, Worker: {template: " + wholeTemplate + "}}", []string{"shop/w-master", "shop/w-worker"}, true},
		"several, in a list":    {"sets: [{name: hot, pod: " + wholeTemplate + "}, {pod: " + wholeTemplate + "}]", []string{"shop/w-hot", "shop/w-sets1"}, true},
	} {
		t.Run(name, func(t *testing.T) {
			snap, problems := piped(t, Options{}, foreignOf("Thing", c.spec))
			require.Equal(t, c.pods, snap.PodOrder)
			for _, key := range c.pods {
				require.Equal(t, map[string]string{"app": "a"}, snap.Pods[key].Labels.Map())
				require.Equal(t, "http", snap.Ports[key][0].Name)
				require.Equal(t, "Thing", snap.Owners[key].Kind)
			}

			require.Empty(t, snap.Skipped)
			require.True(t, snap.Partial, "the controller may make further pods")
			require.Empty(t, source.Errors(problems))
			require.Equal(t, c.warns, len(problems) > 0)
		})
	}
}

func TestWhatOnlyResemblesAPodTemplateStaysSkipped(t *testing.T) {
	for name, object := range map[string]string{
		"a patch for an operator's pods": foreignOf("Thing", "podTemplate: {metadata: {labels: {app: a}}, spec: {containers: [{name: a}]}}"),
		"sidecars of the object itself":  foreignOf("Thing", "containers: [{image: a}]"),
		"an object for another cluster":  foreignOf("Thing", "manifests: [{apiVersion: apps/v1, kind: Deployment, spec: {template: "+wholeTemplate+"}}]"),
		"values of a chart":              foreignOf("Thing", "values: {template: "+wholeTemplate+"}"),
		"a port that is a parameter":     foreignOf("Thing", "template: {spec: {containers: [{image: a, ports: [{containerPort: '${P}'}]}]}}"),
		"a kind that the user skips":     foreignOf("Unwanted", "template: "+wholeTemplate),
		"a pattern of Kyverno":           "{apiVersion: kyverno.io/v1, kind: Policy, metadata: {name: w}, spec: {rules: [{validate: {pattern: " + wholeTemplate + "}}]}}",
	} {
		t.Run(name, func(t *testing.T) {
			snap, problems := piped(t, Options{SkipKinds: []string{"Unwanted"}}, object)
			require.Empty(t, source.Errors(problems))
			require.Empty(t, snap.Pods)
			require.Len(t, snap.Skipped, 1)
			require.Len(t, snap.LeftOut, 1)
		})
	}
}

func TestAnUnknownKindMayShareItsNameWithAKnownOne(t *testing.T) {
	const service = "{apiVersion: v1, kind: Service, metadata: {name: w, namespace: shop}, spec: {ports: [{port: 80}]}}"
	snap, problems := piped(t, Options{}, service, foreignOf("Service", "template: "+wholeTemplate))
	require.Empty(t, source.Errors(problems))
	require.Equal(t, []string{"shop/w"}, snap.PodOrder)
}

func TestARunningPodStandsForTheTemplateOfAnUnknownKind(t *testing.T) {
	const pod = "{apiVersion: v1, kind: Pod, metadata: {name: w-7d9-x, namespace: shop, labels: {app: %s, hash: 7d9}}}"
	rollout := foreignOf("Rollout", "template: "+wholeTemplate)

	snap, _ := piped(t, Options{}, rollout, fmt.Sprintf(pod, "a"))
	require.Equal(t, []string{"shop/w-7d9-x"}, snap.PodOrder)
	snap, _ = piped(t, Options{}, rollout, fmt.Sprintf(pod, "former"))
	require.Equal(t, []string{"shop/w-7d9-x", "shop/w"}, snap.PodOrder)
}

func TestAnAgentReadsNoPodTemplateOfAnUnknownKind(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "a.yaml"), []byte(foreignOf("Rollout", "template: "+wholeTemplate)), 0o600))

	snap, _, err := Load([]string{dir}, Options{})
	require.NoError(t, err)
	require.Empty(t, snap.Pods)
	require.Empty(t, snap.LeftOut)
	require.Len(t, snap.Skipped, 1)
}
