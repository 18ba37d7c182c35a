package repo

import (
	"testing"
)

func TestAnExactRemoteWinsOverANamesake(t *testing.T) {
	application := func(name, owner string) string {
		return argo("Application", name, "source: {repoURL: 'https://git.example/"+owner+"/infra.git', path: "+name+"}")
	}
	repository := func(applications string) files {
		return files{
			".git/config":  "[remote \"origin\"]\n\turl = git@git.example:team/infra.git\n",
			"argo/a.yaml":  applications,
			"tools/p.yaml": policy("tools"),
			"shop/p.yaml":  policy("shop"),
		}
	}
	roots := Options{Roots: []string{"argo"}}

	t.Run("a partner's repository is remote, although it comes first", func(t *testing.T) {
		create(t, repository(application("tools", "partner")+application("shop", "team")))
		requirePolicies(t, roots, "Application tools\n", "default/shop shop/p.yaml:1")
	})
	t.Run("a fork stands for its upstream", func(t *testing.T) {
		create(t, repository(application("shop", "upstream")))
		requirePolicies(t, roots, "", "default/shop shop/p.yaml:1")
	})
}
