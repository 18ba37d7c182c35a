package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
)

// One other version among their imports makes CI compile these large libraries again, which takes minutes.
func TestTheProgramsOfTheShortDayShareWeirsLargeLibraries(t *testing.T) {
	testutils.Needs(t, testutils.Tool("go"))
	t.Chdir("../..")

	const format = "{{with .Module}}{{.Path}}@{{.Version}}{{end}}"
	own := map[string]string{}
	for _, module := range strings.Fields(output(t, "go", "list", "-deps", "-f", format, "google.golang.org/grpc", "k8s.io/client-go/kubernetes")) {
		path, version, _ := strings.Cut(module, "@")
		own[path] = version
	}

	for _, file := range []string{"test/kube/containerd/go.mod", "test/kube/workloads/go.mod"} {
		versions := requiredVersions(t, file)
		require.Contains(t, versions, "google.golang.org/grpc", file)

		for path, version := range versions {
			if want, isShared := own[path]; isShared {
				assert.Equal(t, want, version, "give %s the version of go.mod in %s", path, file)
			}
		}
	}
}

// requiredVersions returns the versions of a go.mod by module, after its replacements.
func requiredVersions(t *testing.T, file string) map[string]string {
	type module struct{ Path, Version string }
	var parsed struct {
		Require []module
		Replace []struct{ Old, New module }
	}
	require.NoError(t, json.Unmarshal([]byte(output(t, "go", "mod", "edit", "-json", file)), &parsed))

	versions := map[string]string{}
	for _, m := range parsed.Require {
		versions[m.Path] = m.Version
	}
	for _, r := range parsed.Replace {
		versions[r.Old.Path] = r.New.Version
	}
	return versions
}
