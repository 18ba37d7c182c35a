package cmd

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/unicode"

	"github.com/weirnet/weir/api/v1/gen"
)

const (
	databaseForAPI = `apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: db
  namespace: shop
spec:
  podSelector:
    matchLabels: {app: db}
  ingress:
    - from:
        - podSelector: {matchLabels: {app: api}} # since 2019
`
	patchOfDatabase = "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: db, namespace: shop}, spec: {%s}}\n"
	chartOfDatabase = "{apiVersion: v2, name: db, version: 1.0.0}\n"
)

var (
	shopAPI = shopPod(4, "Deployment/api", "app=api", "team=red")

	podsOfTheShop = podNamed("db") + podNamed("api") + podNamed("web")
)

func podNamed(name string) string {
	return fmt.Sprintf("---\n{apiVersion: v1, kind: Pod, metadata: {name: %s, namespace: shop, labels: {app: %[1]s}}}\n", name)
}

// deniedAtServer returns the events of a connection that its server's policy has denied.
func deniedAtServer(from, to gen.EventPeer, port uint16) []gen.Event {
	events := verdictsOf(from, to, port)
	events[1].Verdict = gen.VerdictDeny
	return events
}

// repositoryOf writes files below a new directory with .git. A text that begins with "-> " is the target of a link.
func repositoryOf(t *testing.T, files map[string]string) string {
	top := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(top, ".git"), 0o700))
	for name, text := range files {
		path := filepath.Join(top, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		if target, isLink := strings.CutPrefix(text, "-> "); isLink {
			require.NoError(t, os.Symlink(target, path))
		} else {
			require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		}
	}
	return top
}

// filesIn is the reverse of repositoryOf.
func filesIn(t require.TestingT, top string) map[string]string {
	files := map[string]string{}
	require.NoError(t, fs.WalkDir(os.DirFS(top), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		if target, err := os.Readlink(filepath.Join(top, name)); err == nil {
			files[name] = "-> " + target
			return nil
		}

		text, err := os.ReadFile(filepath.Join(top, name))
		files[name] = string(text)
		return err
	}))
	return files
}

func reachesDatabase(t *testing.T, folder, client string) bool {
	code, _, errOut := runWeir(t, "policy", "explain", "-f", folder, "shop/"+client, "shop/db", "5432")
	require.NotEqual(t, exitFailed, code, errOut)
	return code == exitOK
}

// admitWeb runs the command that allows a denied call of web to db.
func admitWeb(t *testing.T, into string) (code int, out, errOut string) {
	record := savedRecord(t, recordOf(deniedAtServer(shopWeb, shopDB, 5432), verdictsOf(shopAPI, shopDB, 5432)))
	return runWeir(t, "policy", "suggest", record, "--denied", "--for", "shop/web", "--into", into)
}

func overlayWithPatch(spec string) map[string]string {
	return map[string]string{
		"base/kustomization.yaml": "resources: [db.yaml, pods.yaml]\n",
		"base/db.yaml":            databaseForAPI,
		"base/pods.yaml":          podsOfTheShop,
		"prod/kustomization.yaml": "resources:\n- ../base\npatches: [{path: patch.yaml}]\n",
		"prod/patch.yaml":         fmt.Sprintf(patchOfDatabase, "podSelector: {matchLabels: {app: db}}, "+spec),
	}
}

func TestARuleNeverGoesIntoAPatch(t *testing.T) {
	files := overlayWithPatch("policyTypes: [Ingress, Egress], egress: [{}]")
	top := repositoryOf(t, files)
	prod := filepath.Join(top, "prod")

	code, _, errOut := admitWeb(t, filepath.Join(prod, "patch.yaml"))
	require.Equal(t, exitFailed, code)
	require.Contains(t, errOut, "would no longer deploy shop/app=api -> shop/app=db")
	require.Equal(t, files, filesIn(t, top))

	code, _, errOut = admitWeb(t, prod)
	require.Equal(t, exitOK, code, errOut)
	require.True(t, reachesDatabase(t, prod, "api"))
	require.True(t, reachesDatabase(t, prod, "web"))
	require.Equal(t, files["prod/patch.yaml"], filesIn(t, top)["prod/patch.yaml"])
	require.Contains(t, filesIn(t, top)["prod/kustomization.yaml"], "- ../base\n- shop/db.yaml\n")

	_, out, _ := admitWeb(t, prod)
	require.Contains(t, out, "nothing to add")
}

func TestARuleThatAPatchWouldReplaceIsRefusedAndPrinted(t *testing.T) {
	files := overlayWithPatch("ingress: [{from: [{podSelector: {matchLabels: {app: api}}}]}]")
	top := repositoryOf(t, files)

	code, _, errOut := admitWeb(t, top)
	require.Equal(t, exitFailed, code)
	require.Regexp(t, `(?s)# add these rules to NetworkPolicy shop/db .*or to its patch in \S*prod/patch.yaml\nspec:\n  ingress:.*app: web.*would not deploy`, errOut)
	require.Equal(t, files, filesIn(t, top))
}

func TestARuleGoesWhereTheChartDeploysIt(t *testing.T) {
	top := repositoryOf(t, map[string]string{
		"db/Chart.yaml":            chartOfDatabase,
		"db/values.yaml":           "client: api\n",
		"db/templates/pods.yaml":   podsOfTheShop,
		"db/templates/policy.yaml": strings.Replace(databaseForAPI, "app: api", `app: "{{ .Values.client }}"`, 1),
		"db/examples/policy.yaml":  databaseForAPI,
	})

	code, _, errOut := admitWeb(t, filepath.Join(top, "db"))
	require.Equal(t, exitOK, code, errOut)
	require.True(t, reachesDatabase(t, filepath.Join(top, "db"), "web"))
	require.Equal(t, databaseForAPI, filesIn(t, top)["db/examples/policy.yaml"])
}

func TestTheLabelsOfAKustomizationMayNarrowARuleOnlyIfItsPodsHaveThem(t *testing.T) {
	for label, want := range map[string]int{"team: red": exitOK, "team: blue": exitFailed} {
		top := repositoryOf(t, map[string]string{
			"kustomization.yaml": "{resources: [db.yaml], labels: [{pairs: {" + label + "}, includeSelectors: true}]}\n",
			"db.yaml":            databaseForAPI,
		})
		db := shopPod(1, "StatefulSet/db", "app=db", strings.Replace(label, ": ", "=", 1))
		record := savedRecord(t, recordOf(deniedAtServer(shopWeb, db, 5432)))

		code, _, errOut := runWeir(t, "policy", "suggest", record, "--denied", "--for", "shop/web", "--into", top)
		require.Equal(t, want, code, errOut)
	}
}

func inUTF16(text string) string {
	wide, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text)
	return wide
}

func withCRLF(text string) string { return strings.ReplaceAll(text, "\n", "\r\n") }

func TestLaterSuggestionsKeepTheFormOfAFile(t *testing.T) {
	first := savedRecord(t, recordOf(verdictsOf(shopWeb, shopDB, 5432)))
	later := savedRecord(t, recordOf(verdictsOf(shopWeb, shopDB, 5432), verdictsOf(shopAPI, shopDB, 5432)))
	suggestInto := func(dir string, args ...string) string {
		code, _, errOut := runWeir(t, append([]string{"policy", "suggest", "--output-dir", dir}, args...)...)
		require.Equal(t, exitOK, code, errOut)
		return filesIn(t, dir)["shop/db.yaml"]
	}

	plain := t.TempDir()
	versions := []string{suggestInto(plain, first), suggestInto(plain, later), suggestInto(plain, first, "--replace")}
	require.Equal(t, versions[0], versions[2])

	for name, form := range map[string]func(string) string{
		"CRLF":            withCRLF,
		"UTF-16":          inUTF16,
		"byte order mark": func(text string) string { return "\ufeff" + text },
		"other documents": func(text string) string {
			return "# mine\n" + podNamed("db") + "---\n# a heading\n" + text + "\n# the end\n"
		},
	} {
		dir := repositoryOf(t, map[string]string{"shop/db.yaml": form(versions[0])})
		require.Equal(t, form(versions[0]), suggestInto(dir, first), name)
		require.Equal(t, form(versions[1]), suggestInto(dir, later), name)
		require.Equal(t, form(versions[2]), suggestInto(dir, first, "--replace"), name)
	}
}

func TestASuggestionDamagesNoOtherFile(t *testing.T) {
	record := savedRecord(t, recordOf(verdictsOf(shopWeb, shopDB, 5432)))
	for name, c := range map[string]struct {
		files map[string]string
		want  int
	}{
		"a linked folder, which kubectl does not read": {map[string]string{"apps/db.yaml": podNamed("db"), "out/shop": "-> ../apps"}, exitFailed},
		"a template":                          {map[string]string{"out/shop/db.yaml": "{{- if .Values.db }}\n" + podNamed("db") + "{{- end -}}\n"}, exitOK},
		"a suggestion that became a template": {map[string]string{"out/db.yaml": "{{ if .db }}\nmetadata: {name: suggested-db}\n{{ end }}\n"}, exitFailed},
		"a file that is no YAML":              {map[string]string{"out/notes.yaml": "[\n"}, exitOK},
	} {
		top := repositoryOf(t, c.files)
		code, _, errOut := runWeir(t, "policy", "suggest", record, "--output-dir", filepath.Join(top, "out"))
		require.Equal(t, c.want, code, "%s: %s", name, errOut)
		require.Subset(t, filesIn(t, top), c.files, name)
	}
}

func TestTheSameSuggestionInTwoFilesIsRefused(t *testing.T) {
	policy := strings.Replace(databaseForAPI, "name: db", "name: suggested-db", 1)
	top := repositoryOf(t, map[string]string{"out/a.yaml": policy, "out/b.yaml": policy})

	code, _, errOut := runWeir(t, "policy", "suggest", savedRecord(t, recordOf(verdictsOf(shopWeb, shopDB, 5432))), "--output-dir", filepath.Join(top, "out"))
	require.Equal(t, exitFailed, code)
	require.Regexp(t, `in \S*a.yaml and in \S*b.yaml`, errOut)
}

// The records are from before and after a node was replaced, which took its history along.
func TestASuggestionFromAShorterRecordCutsNothing(t *testing.T) {
	const before, after = "testdata/replaced-node/before.jsonl.gz", "testdata/replaced-node/after.jsonl.gz"
	succeed := func(args ...string) string {
		code, out, errOut := runWeir(t, append([]string{"policy"}, args...)...)
		require.NotEqual(t, exitFailed, code, errOut)
		return out + errOut
	}
	old := t.TempDir()
	succeed("suggest", before, "--output-dir", old)
	copyOfOld := func() string {
		dir := t.TempDir()
		require.NoError(t, os.CopyFS(dir, os.DirFS(old)))
		return dir
	}

	grown, replaced := copyOfOld(), copyOfOld()
	require.Regexp(t, `added \d+ rules, and kept the earlier \d+`, succeed("suggest", after, "--output-dir", grown))
	require.Contains(t, succeed("suggest", after, "--output-dir", grown), "0 files changed")
	require.NotContains(t, succeed("diff", old, grown, "--replay", before), "becomes deny")
	require.Empty(t, succeed("fmt", "--check", grown))

	succeed("suggest", after, "--output-dir", replaced, "--replace")
	require.Regexp(t, `store/exporter.*becomes deny`, succeed("diff", old, replaced, "--replay", before))

	// The pods of the former node are no outside hosts.
	for _, workload := range []string{"data/redis", "monitoring/alertmanager"} {
		require.Contains(t, succeed("suggest", after, "--denied", "--for", workload, "--into", grown), "too new or gone")
	}
	for name, text := range filesIn(t, grown) {
		require.NotRegexp(t, `10\.244\.|cluster\.local`, text, name)
	}

	require.Contains(t, succeed("unused", old, "--replay", before), "0 unused in")
}

func TestANewFileThatTheKustomizationAroundItWouldMoveIsRefused(t *testing.T) {
	record := savedRecord(t, recordOf(verdictsOf(shopWeb, shopDB, 5432)))
	files := map[string]string{"kustomization.yaml": "namespace: other\nresources: [network/db.yaml]\n", "network/db.yaml": databaseForAPI}
	top := repositoryOf(t, files)

	code, _, errOut := runWeir(t, "policy", "suggest", record, "--output-dir", filepath.Join(top, "network"))
	require.Equal(t, exitFailed, code)
	require.Contains(t, errOut, "would also deploy")
	require.Equal(t, files, filesIn(t, top))
}
