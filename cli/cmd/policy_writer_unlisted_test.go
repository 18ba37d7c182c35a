package cmd

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
)

// suggestIntoP writes the suggestion for some calls into the directory p.
func suggestIntoP(t *testing.T, calls ...[]gen.Event) (out string) {
	code, out, errOut := runWeir(t, "policy", "suggest", savedRecord(t, recordOf(calls...)), "--output-dir", "p")
	require.Equal(t, exitOK, code, errOut)
	return out
}

// enterRollout enters a repository with suggestions for web, api and db, and then adds a kustomization.
func enterRollout(t *testing.T, kustomization, text string) (calls [][]gen.Event) {
	t.Chdir(repositoryOf(t, nil))
	calls = [][]gen.Event{verdictsOf(shopWeb, shopAPI, 80), verdictsOf(shopAPI, shopDB, 5432)}
	suggestIntoP(t, calls...)
	require.NoError(t, os.WriteFile(filepath.FromSlash(kustomization), []byte(text), 0o600))
	return calls
}

var kustomizationsWithoutWeb = map[string]string{
	"p/kustomization.yaml":      "resources:\n- shop/api.yaml\n- shop/db.yaml\n# - shop/web.yaml\n",
	"p/shop/kustomization.yaml": "resources:\n- api.yaml\n- db.yaml\n",
	"kustomization.yaml":        "resources:\n- p/shop/api.yaml\n- p/shop/db.yaml\n",
}

func TestALaterSuggestionLeavesAnUnlistedFileUnlisted(t *testing.T) {
	for kustomization, text := range kustomizationsWithoutWeb {
		t.Run(kustomization, func(t *testing.T) {
			calls := enterRollout(t, kustomization, text)
			before := filesIn(t, ".")

			suggestIntoP(t, calls...)
			require.Equal(t, before, filesIn(t, "."))

			out := suggestIntoP(t, append(calls, verdictsOf(shopWeb, shopDB, 5432))...)
			require.Contains(t, out, "wrote p/shop/db.yaml\nwrote p/shop/web.yaml; it is not deployed until your kustomization lists it\n")

			after := filesIn(t, ".")
			require.Len(t, after, len(before))
			require.Equal(t, text, after[kustomization])
			require.Contains(t, after["p/shop/db.yaml"], "app: web")
			require.Contains(t, after["p/shop/web.yaml"], "app: db")
		})
	}
}

func TestANewFileIsListedWhereTheOthersAre(t *testing.T) {
	for kustomization, text := range kustomizationsWithoutWeb {
		t.Run(kustomization, func(t *testing.T) {
			calls := enterRollout(t, kustomization, text)

			out := suggestIntoP(t, append(calls, verdictsOf(shopBackup, shopDB, 5432))...)
			require.Contains(t, out, "wrote "+kustomization+"\n")
			require.FileExists(t, "p/shop/backup.yaml")
			require.Regexp(t, `db.yaml\n- \S*backup.yaml\n`, filesIn(t, ".")[kustomization])
		})
	}
}

func TestARepairGoesOnPastAnUnlistedFile(t *testing.T) {
	for kustomization, text := range kustomizationsWithoutWeb {
		t.Run(kustomization, func(t *testing.T) {
			enterRollout(t, kustomization, text)

			code, _, errOut := admitWeb(t, "p")
			require.Equal(t, exitOK, code, errOut)
			require.Contains(t, filesIn(t, ".")["p/shop/db.yaml"], "app: web")
			require.Equal(t, text, filesIn(t, ".")[kustomization], "web must not become isolated")
		})
	}
}

func TestARepairThatMustBeDeployedAvoidsAnUnlistedFile(t *testing.T) {
	waiting := placedIn("shop", ingressPolicy("suggested-db", "db", "api"))
	top := repositoryOf(t, map[string]string{
		"kustomization.yaml": "resources:\n- deny.yaml\n- pods.yaml\n",
		"deny.yaml":          policyText("NetworkPolicy", "shop", "deny", "  podSelector: {}\n"),
		"pods.yaml":          podsOfTheShop,
		"db.yaml":            waiting,
	})

	code, _, errOut := admitWeb(t, top)
	require.Equal(t, exitOK, code, errOut)
	require.True(t, reachesDatabase(t, top, "web"))
	require.Equal(t, waiting, filesIn(t, top)["db.yaml"])
	require.Contains(t, filesIn(t, top)["shop/db.yaml"], "name: suggested-db-2")
}

func TestARuleForAnUnlistedDefaultDenyWaitsWithIt(t *testing.T) {
	files := map[string]string{
		"kustomization.yaml": "resources:\n- p/db.yaml\n- p/pods.yaml\n",
		"p/db.yaml":          databaseForAPI,
		"p/pods.yaml":        podsOfTheShop,
		"p/deny.yaml":        policyText("NetworkPolicy", "shop", "deny", "  podSelector: {}\n  policyTypes: [Egress]\n"),
	}
	t.Chdir(repositoryOf(t, files))

	code, out, errOut := admitWeb(t, "p")
	require.Equal(t, exitOK, code, errOut)
	require.Contains(t, out, "p/deny.yaml; it is not deployed until your kustomization lists it")
	require.True(t, reachesDatabase(t, ".", "web"))

	code, out, _ = runWeir(t, "policy", "explain", "-f", ".", "shop/web", "shop/api", "80")
	require.Equal(t, exitOK, code, out)
}
