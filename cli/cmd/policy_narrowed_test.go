package cmd

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestANarrowedRuleCanOnlyDenyMoreAndAWidenedOneMayAllowMore(t *testing.T) {
	toBlock := func(block string) string {
		return dbPolicy("egress: [{to: [{ipBlock: {cidr: " + block + "}}], ports: [{port: 443}]}]")
	}
	fromPods := func(selector string) string {
		return dbPolicy("ingress: [{from: [{podSelector: {" + selector + "}}]}]")
	}
	fromApps := func(condition string) string {
		return fromPods("matchExpressions: [{key: app, operator: " + condition + "}]")
	}
	withRules := func(rules string) string {
		return webPolicy("ingress: [{fromEndpoints: [{}], toPorts: [{ports: [{port: '80', protocol: TCP}]" + rules + "}]}]")
	}
	toWorld := webPolicy("egress: [{toEntities: [world]}]")

	for name, c := range map[string]struct{ wide, narrow string }{
		"a longer prefix":           {toBlock("192.0.2.0/24"), toBlock("192.0.2.0/28")},
		"a further except":          {toBlock("0.0.0.0/0, except: [10.0.0.0/8]"), toBlock("0.0.0.0/0, except: [10.0.0.0/8, 169.254.0.0/16]")},
		"a larger except":           {toBlock("0.0.0.0/0, except: [10.0.0.0/16]"), toBlock("0.0.0.0/0, except: [10.0.0.0/8]")},
		"a block beside the except": {toBlock("0.0.0.0/0, except: [10.0.0.0/8]"), toBlock("192.0.2.0/24")},
		"a block of the world":      {toWorld, webPolicy("egress: [{toCIDR: [192.0.2.0/24]}]")},
		"one pod instead of all":    {fromPods(""), fromPods("matchLabels: {app: gateway}")},
		"fewer values":              {fromApps("In, values: [gateway, web]"), fromApps("In, values: [gateway]")},
		"a value instead of any":    {fromApps("Exists"), fromApps("In, values: [gateway]")},
		"more excluded values":      {fromApps("NotIn, values: [db]"), fromApps("NotIn, values: [db, web]")},
		"only some requests":        {withRules(""), withRules(", rules: {http: [{method: GET}]}")},
		"a first policy":            {"", fromPods("matchLabels: {app: gateway}")},
	} {
		for input, beside := range map[string]string{"all pods are read": webAndDB, "a chart is remote": webAndDB + remoteRelease} {
			t.Run(name+", "+input, func(t *testing.T) {
				inChange(t, tree{"a.yaml": beside + c.wide}, tree{"a.yaml": beside + c.narrow})

				require.NotContains(t, policySays(t, "diff base head --skip-remote", exitNo), "may allow more")
				policySays(t, gateOnNewOpens+" --ignore WL203 --ignore WL402", exitOK)
				policySays(t, "ci head base --fail-on-diff opens --skip-remote", exitNo, "diff      failed")
			})
		}
	}
}

func TestARuleThatIsNotWithinTheOldOneMayAllowMoreForUnreadPods(t *testing.T) {
	toBlock := func(block string) string { return dbPolicy("egress: [{to: [{ipBlock: {cidr: " + block + "}}]}]") }
	ciliumToBlock := strings.ReplaceAll(webPolicy("egress: [{toCIDR: [10.0.0.0/8]}]"), "web", "db")
	ciliumToWorld := strings.ReplaceAll(webPolicy("egress: [{toEntities: [world]}]"), "web", "db")
	allowing := func(requests string) string {
		rules := "ingress: [{toPorts: [{ports: [{port: '80', protocol: TCP}]}]}, " +
			"{toPorts: [{ports: [{port: '80', protocol: TCP}], rules: {http: [" + requests + "]}}]}]"
		return strings.ReplaceAll(webPolicy(rules), "web", "db")
	}

	// Weir makes up no pod for a selector that has the labels of a known pod and more, so no verdict shows these changes.
	unread := strings.NewReplacer("matchLabels: {app: db}", "matchLabels: {app: db, tier: data}")

	for name, c := range map[string]struct{ old, now string }{
		"a block inside the except":     {toBlock("0.0.0.0/0, except: [10.0.0.0/8]"), toBlock("10.1.0.0/16")},
		"a smaller block has no except": {toBlock("10.0.0.0/8, except: [10.1.1.0/24]"), toBlock("10.1.0.0/16")},
		"the other address family":      {toBlock("0.0.0.0/0"), toBlock("'2001:db8::/32'")},
		"a block that now has pods":     {ciliumToBlock, toBlock("10.1.0.0/16")},
		"pods are not in the world":     {ciliumToWorld, toBlock("10.1.0.0/16")},
		"a further request":             {allowing("{method: GET}"), allowing("{method: GET}, {method: PUT}")},
		"a first policy":                {"", toBlock("10.1.0.0/16")},
	} {
		t.Run(name, func(t *testing.T) {
			inChange(t, tree{"a.yaml": webAndDB + unread.Replace(c.old)}, tree{"a.yaml": webAndDB + unread.Replace(c.now)})
			policySays(t, "diff base head", exitNo, "it may allow more")
		})
	}
}

func TestARuleForUnreadPodsIsListedOnceWithAllItsPorts(t *testing.T) {
	const rule = "ingress: [{from: [{podSelector: {matchLabels: {app: web}}}], ports: [{port: 80}, {port: 81}]}]"
	beside := webAndDB + remoteRelease
	inChange(t, tree{"a.yaml": beside + dbPolicy("ingress: []")}, tree{"a.yaml": beside + dbPolicy(rule)})

	policySays(t, "ci base head --skip-remote", exitOK,
		"not in these files:\n    adds allow of ingress from app=web, namespace=default on 80/TCP, 81/TCP\n")
}
