package repo

import (
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/kustomize/api/types"
)

func serviceAccount(namespace, name string) string {
	return fmt.Sprintf("apiVersion: v1\nkind: ServiceAccount\nmetadata: {name: %s, namespace: %s}\n", name, namespace)
}

func podOfAccount(namespace, name, account string) string {
	return fmt.Sprintf("apiVersion: v1\nkind: Pod\nmetadata: {name: %s, namespace: %s}\nspec: {serviceAccountName: %s}\n", name, namespace, account)
}

// teams returns a kustomization of directories, each of which moves and renames its objects.
func teams(n int, more ...string) files {
	all := files{"base/all.yaml": serviceAccount("base", "app") + "---\n" + podOfAccount("base", "app", "app"), "base/kustomization.yaml": "resources: [all.yaml]"}
	var dirs []string
	for i := range n {
		dirs = append(dirs, fmt.Sprint("team-", i))
		all["all/"+dirs[i]+"/kustomization.yaml"] = "{namePrefix: my-, namespace: " + dirs[i] + ", resources: [../../base]}"
	}
	all["all/kustomization.yaml"] = "resources: [" + strings.Join(dirs, ", ") + "]"
	all["kustomization.yaml"] = "{labels: [{pairs: {env: prod}}], resources: [" + strings.Join(append(more, "all"), ", ") + "]}"
	return all
}

func newBuild(t *testing.T) *build {
	tree, err := openTree(".", Options{FileName: func(name string) string { return name }})
	require.NoError(t, err)
	return &build{cluster: tree.deploy(), dir: tree.dir}
}

// printed returns the objects with their places.
func printed(t *testing.T, objects []*object) (out []string) {
	for _, o := range objects {
		text, err := marshal([]*object{o})
		require.NoError(t, err)
		out = append(out, fmt.Sprintf("%s:%d %s", o.file, o.Node.Line, text))
	}
	return out
}

func TestABuildInPartsGivesWhatKustomizeGivesAtOnce(t *testing.T) {
	const binding = "apiVersion: rbac.authorization.k8s.io/v1\nkind: %s\nmetadata: {name: b, namespace: ops}\n" +
		"subjects: [{kind: ServiceAccount, name: app, namespace: team-3}]\nroleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}\n"

	for name, c := range map[string]struct {
		more    files
		isWhole bool
	}{
		"independent objects": {more: files{"more/kustomization.yaml": "resources: [a.yaml]", "more/a.yaml": podOfAccount("ops", "a", "app")}},
		"a remote base":       {more: files{"more/kustomization.yaml": "resources: ['https://example.com/base', a.yaml]", "more/a.yaml": serviceAccount("ops", "a")}},
		"a reference to a renamed object": {
			more:    files{"more/kustomization.yaml": "resources: [a.yaml]", "more/a.yaml": podOfAccount("team-3", "a", "app")},
			isWhole: true,
		},
		"a RoleBinding of another namespace": {
			more:    files{"more/kustomization.yaml": "resources: [a.yaml]", "more/a.yaml": fmt.Sprintf(binding, "RoleBinding")},
			isWhole: true,
		},
		"a ClusterRoleBinding": {
			more:    files{"more/kustomization.yaml": "resources: [a.yaml]", "more/a.yaml": fmt.Sprintf(binding, "ClusterRoleBinding")},
			isWhole: true,
		},
		"a configuration for all": {
			more: files{
				"more/kustomization.yaml": "{configurations: [config.yaml], resources: [a.yaml]}",
				"more/config.yaml":        "labels: [{kind: Pod, path: spec/nodeSelector, create: true}]",
				"more/a.yaml":             serviceAccount("ops", "a"),
			},
			isWhole: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			all := teams(minParts, "more")
			maps.Copy(all, c.more)
			create(t, all)

			whole, inParts := newBuild(t), newBuild(t)
			want, err := whole.run()
			require.NoError(t, err)
			got, err := inParts.runInParts()
			require.NoError(t, err)

			require.Equal(t, printed(t, want), printed(t, got))
			require.Equal(t, whole.Visited, inParts.Visited)
			require.Equal(t, whole.partial, inParts.partial)
			require.Equal(t, c.isWhole, inParts.part == nil)
		})
	}
}

func TestABuildInPartsRefusesWhatKustomizeRefuses(t *testing.T) {
	for want, more := range map[string]files{
		"already registered id: ServiceAccount.v1.[noGrp]/a.default": {
			"more/kustomization.yaml":     "resources: [one, a.yaml]",
			"more/a.yaml":                 serviceAccount("default", "a"),
			"more/one/kustomization.yaml": "{commonAnnotations: {a: b}, resources: [a.yaml]}",
			"more/one/a.yaml":             serviceAccount("''", "a"),
		},
		"a.yaml does not exist": {"more/kustomization.yaml": "resources: [a.yaml]"},
		"cycle detected":        {"more/kustomization.yaml": "resources: [..]"},
		// A component is no resource.
		"repo/more'": {"more/kustomization.yaml": "{kind: Component, resources: [a.yaml]}", "more/a.yaml": serviceAccount("ops", "a")},
	} {
		t.Run(want, func(t *testing.T) {
			all := teams(minParts, "more")
			maps.Copy(all, more)
			create(t, all)

			_, err := newBuild(t).run()
			require.ErrorContains(t, err, want)
			_, err = newBuild(t).runInParts()
			require.ErrorContains(t, err, want)
		})
	}
}

func TestTheWorkOfADeployersDirectoryFollowsItsSize(t *testing.T) {
	allocations := func(n int) float64 {
		all := files{}
		for i := range n {
			all[fmt.Sprintf("team-%d/pod.yaml", i)] = podOfAccount(fmt.Sprint("team-", i), "app", "app")
		}
		create(t, all)

		return testing.AllocsPerRun(1, func() {
			b := newBuild(t)
			objects, err := b.kustomize(b.dir, func(*build, *types.Kustomization) {})
			require.NoError(t, err)
			require.Len(t, objects, n)
		})
	}
	const small = minParts * filesPerPart
	require.Less(t, allocations(3*small), 3.3*allocations(small))
}

func TestAnOversizeFileOfValuesIsRefused(t *testing.T) {
	create(t, files{"large.yaml": ""})
	require.NoError(t, os.Truncate("large.yaml", 32<<20+1))
	_, err := readHere(Options{ValueFiles: []string{"large.yaml"}})
	require.ErrorContains(t, err, "--values large.yaml: the input has more than 32 MiB")
}

func TestTheWorkOfFindingRootsFollowsTheirNumber(t *testing.T) {
	allocations := func(n int) float64 {
		all := files{}
		for i := range n {
			all[fmt.Sprintf("team-%d/policy.yaml", i)] = manifest("networking.k8s.io/v1", "NetworkPolicy", fmt.Sprint("team-", i), "spec: {podSelector: {}}")
		}
		create(t, all)

		return testing.AllocsPerRun(1, func() {
			r, err := readHere(Options{})
			require.NoError(t, err)
			require.Len(t, r.Documents, n)
		})
	}
	require.Less(t, allocations(400), 11*allocations(40))
}
