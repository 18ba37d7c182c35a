package folder

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestBadTestsOfPoliciesAreProblems(t *testing.T) {
	const head = "apiVersion: weir.net/v1\nkind: PolicyTest\n"
	const denyAll = "apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: deny, namespace: x}\nspec: {podSelector: {}, policyTypes: [Ingress]}\n"
	const good = head + "metadata: {name: t}\nexpect: [{from: a, to: b, port: 80, verdict: deny}]\n"
	for _, c := range []struct{ name, text, want string }{
		{"a good one", good, ""},
		{"beside a policy", denyAll + "---\n" + good, ""},
		{"no YAML", "a: [", ""},
		{"expect is no list", denyAll + "---\n" + head + "metadata: {name: t}\nexpect: 5\n", "expect"},
		{"no metadata", head + "expect: [{from: a, to: b, port: 80, verdict: deny}]\n", "metadata.name: is missing"},
		{"nothing is expected", head + "metadata: {name: t}\n", "expect: is empty"},
		{"an unknown field", head + "metadata: {name: t}\nexpekt: []\n", "did you mean expect?"},
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "x.yaml"), []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, path := range []string{dir, filepath.Join(dir, "x.yaml")} {
			snap, _, err := LoadNonEmpty([]string{path}, Options{Offline: true})
			if err != nil {
				t.Fatal(err)
			}
			problems := CheckTests(snap)
			if c.want == "" {
				if len(problems) != 0 {
					t.Errorf("%s: %v", c.name, problems)
				}
				continue
			}
			if len(problems) != 1 || problems[0].Line == 0 || problems[0].Warning || !strings.Contains(problems[0].String(), c.want) {
				t.Errorf("%s: %v", c.name, problems)
			}
		}
	}
}

func TestTestsOfAFolderWithAPipeAreNotRead(t *testing.T) {
	dir := t.TempDir()
	if err := unix.Mkfifo(filepath.Join(dir, "a.yaml"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := readDir(dir); err == nil {
		t.Error("the tests of a folder with a pipe were read")
	}
}
