package cmd

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/offline/simulate"
)

// closedShop makes a folder with more objects and three pods: web and db are isolated, but
// client may reach port 8080 of web.
func closedShop(t *testing.T, more ...string) string {
	dir := t.TempDir()
	write(t, filepath.Join(dir, "all.yaml"), strings.Join(append([]string{"# a shop",
		`{apiVersion: v1, kind: Pod, metadata: {name: web, namespace: shop, labels: {app: web, in: shop}}, spec: {containers: [{name: c, ports: [{name: http, containerPort: 8080}]}]}}`,
		`{apiVersion: v1, kind: Pod, metadata: {name: db, namespace: shop, labels: {app: db, in: shop}}, spec: {containers: [{name: c, ports: [{containerPort: 5432}]}]}}`,
		`{apiVersion: v1, kind: Pod, metadata: {name: client, namespace: ops}, spec: {containers: [{name: c}]}}`,
		`{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: deny, namespace: shop}, spec: {podSelector: {}, policyTypes: [Ingress, Egress]}}`,
		`{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: web, namespace: shop}, spec: {podSelector: {matchLabels: {app: web}}, ingress: [{from: [{namespaceSelector: {}}], ports: [{port: 8080}]}]}}`,
	}, more...), "\n---\n"))
	return dir
}

func ciliumRule(rule string) string {
	return `{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: open, namespace: shop}, spec: {endpointSelector: {}, ` + rule + `}}`
}

// cellsOf returns the cells of a table by "ROW COLUMN".
func cellsOf(t *testing.T, args ...string) map[string]string {
	t.Helper()
	code, out, errOut := runWeir(t, append([]string{"policy", "table", "-o", "json"}, args...)...)
	require.Zero(t, code, errOut)
	var tables []simulate.Table
	require.NoError(t, json.Unmarshal([]byte(out), &tables))
	cells := map[string]string{}
	for _, r := range tables[0].Rows {
		for i, cell := range r.Cells {
			cells[r.Name+" "+tables[0].Columns[i]] = cell
		}
	}
	return cells
}

// changesOf returns the lines of a difference without their rules and the summary.
func changesOf(t *testing.T, args ...string) []string {
	t.Helper()
	code, out, errOut := runWeir(t, append([]string{"policy", "diff"}, args...)...)
	require.Equal(t, exitNo, code, "%s%s", out, errOut)
	list, _, _ := strings.Cut(out, "\n\n")
	return slices.DeleteFunc(strings.Split(list, "\n"), func(line string) bool { return strings.HasPrefix(line, " ") })
}

func TestOpeningToTheWorldShowsInDiffAndTable(t *testing.T) {
	block := func(cidr string) string {
		return `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: open, namespace: shop}, spec: {podSelector: {}, ingress: [{from: [{ipBlock: {cidr: ` + cidr + `}}]}]}}`
	}
	group := func(cidrs string) string {
		return ciliumRule("ingress: [{fromCIDRSet: [{cidrGroupRef: partners}]}]") +
			"\n---\n{apiVersion: cilium.io/v2, kind: CiliumCIDRGroup, metadata: {name: partners}, spec: {externalCIDRs: [" + cidrs + "]}}"
	}
	const all = " -> shop/web, shop/db all ports"
	for name, c := range map[string]struct{ old, now, change, cell, want, world string }{
		"0.0.0.0/0":    {"", block("0.0.0.0/0"), "world" + all + " (IPv4)", "world shop/web:8080/TCP", "./I", "./I"},
		"one /24":      {"", block("203.0.113.0/24"), "203.0.113.0/24" + all + " (IPv4)", "203.0.113.0/24 shop/db:5432/TCP", ".", "I"},
		"/24 to /16":   {block("203.0.113.0/24"), block("203.0.0.0/16"), "203.0.0.0/16 (except 203.0.113.0/24)" + all + " (IPv4)", "203.0.0.0/16 shop/db:5432/TCP", ".", "I"},
		"entity world": {"", ciliumRule("ingress: [{fromEntities: [world]}]"), "world" + all, "world shop/web:8080/TCP", ".", "."},
		"an except":    {"", block(`"::/0", except: ["fc00::/7"]`), "world (except fc00::/7)" + all + " (IPv6)", "fc00::/7 shop/db:5432/TCP", "I", "I/."},
		"a CIDR group": {group("192.0.2.0/24"), group("192.0.2.0/24, 198.51.100.0/24"), "198.51.100.0/24" + all + " (IPv4)", "192.0.2.0/24+1 shop/db:5432/TCP", ".", "I"},
		"other nodes":  {"", ciliumRule("ingress: [{fromEntities: [remote-node]}]"), "entity:remote-node, entity:kube-apiserver" + all, "entity:remote-node+1 shop/db:5432/TCP", ".", "I"},
		"a port that no pod declares": {"", ciliumRule(`ingress: [{fromEntities: [world], toPorts: [{ports: [{port: "22", protocol: TCP}]}]}]`),
			"world -> shop/web, shop/db 22/TCP", "world shop/db:22/TCP", ".", "I"},
		"egress": {"", ciliumRule(`egress: [{toEntities: [world], toPorts: [{ports: [{port: "443", protocol: TCP}]}]}]`),
			"shop/web, shop/db -> world 443/TCP", "shop/db world:443/TCP", ".", "I"},
	} {
		t.Run(name, func(t *testing.T) {
			old, now := closedShop(t, c.old), closedShop(t, c.now)
			assert.Equal(t, c.change+": deny becomes allow", changesOf(t, old, now)[0])
			assert.Contains(t, changesOf(t, now, old), c.change+": allow becomes deny")
			cells := cellsOf(t, now)
			assert.Equal(t, []string{c.want, c.world}, []string{cells[c.cell], cells["world shop/db:5432/TCP"]}, cells)
			assert.NotEqual(t, c.want, cellsOf(t, old)[c.cell])
		})
	}
}

func TestTableAndDiffToAddresses(t *testing.T) {
	old, now := closedShop(t), closedShop(t, ciliumRule("egress: [{toCIDR: [192.0.2.0/25, 198.51.100.0/24]}], ingress: [{fromEntities: [all]}]"))
	for _, dir := range []string{old, now} {
		write(t, filepath.Join(dir, "lab", "outside.yaml"), "hosts: [{name: bank, addresses: [198.51.100.7]}]")
	}
	for to, want := range map[string]string{
		"world": "198.51.100.0/24, 192.0.2.0/25, bank", "192.0.2.0/24": "192.0.2.0/25", "192.0.2.9": "192.0.2.9/32", "bank": "bank",
	} {
		assert.Equal(t, []string{"shop/web, shop/db -> " + want + " all ports (IPv4): deny becomes allow"}, changesOf(t, old, now, "--to", to))
	}
	assert.Equal(t, map[string]string{"shop/db 192.0.2.0/24:all": "E", "shop/db 192.0.2.0/25:all": "."}, cellsOf(t, now, "--pod", "db", "--to", "192.0.2.0/24"))
	assert.Equal(t, map[string]string{"shop/db bank:443/TCP": "."}, cellsOf(t, now, "--pod", "db", "--to", "bank", "--port", "443"))
	for _, to := range []string{"nobody", "192.0.2.0/33", "svc:nothing"} {
		for _, args := range [][]string{{"policy", "table", now}, {"policy", "diff", old, now}} {
			code, _, errOut := runWeir(t, append(args, "--to", to)...)
			assert.Equal(t, exitFailed, code, errOut)
		}
	}
}

func TestTableAndDiffToServicesAndIngresses(t *testing.T) {
	with := func(selector, targetPort string, more ...string) string {
		return closedShop(t, append(more,
			`{apiVersion: v1, kind: Service, metadata: {name: www, namespace: shop}, spec: {selector: {`+selector+`}, ports: [{port: 80, targetPort: `+targetPort+`}]}}`,
			`{apiVersion: v1, kind: Service, metadata: {name: pay, namespace: shop}, spec: {type: ExternalName, externalName: pay.example}}`,
			`{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: www, namespace: shop}, spec: {defaultBackend: {service: {name: www, port: {number: 80}}}}}`)...)
	}
	const svc = "svc:shop/www:80/TCP"
	old := with("app: web", "http")
	assert.Equal(t, map[string]string{"shop/db " + svc: "E", "ops/client " + svc: ".", "node " + svc: ".", "world " + svc: "I"}, cellsOf(t, old, "--to", "svc:www"))
	assert.Equal(t, map[string]string{"ops/client ing:shop/www": "."}, cellsOf(t, old, "--to", "ing:www", "--pod", "client"))
	assert.Equal(t, map[string]string{"shop/web svc:shop/pay:443": "E"}, cellsOf(t, old, "--to", "svc:pay:443", "--pod", "web"))
	assert.Equal(t, map[string]string{"ops/client " + svc + "->shop/web:8080/TCP": ".", "ops/client " + svc + "->shop/db:8080/TCP": "I"},
		cellsOf(t, with("in: shop", "8080"), "--to", "svc:www", "--pod", "client"))

	for now, want := range map[string][]string{
		with("app: web", "9090"): {"ops/client -> " + svc + ": allow becomes deny", "backends of " + svc + ": shop/web:8080/TCP removed, shop/web:9090/TCP added"},
		with("in: shop", "8080"): {"ops/client -> " + svc + ": allow becomes partly allow", "backends of " + svc + ": none removed, shop/db:8080/TCP added"},
		with("app: wbe", "http"): {"ops/client, node -> " + svc + ": allow becomes no backends", "backends of " + svc + ": shop/web:8080/TCP removed, none added"},
	} {
		assert.Equal(t, want, changesOf(t, old, now, "--to", "svc:www"))
		assert.Contains(t, changesOf(t, old, now), want[1], "also without --to")
	}
	assert.Equal(t, []string{"world -> ing:shop/www: deny becomes allow"},
		changesOf(t, old, with("app: web", "http", ciliumRule("ingress: [{fromEntities: [world]}]")), "--to", "ing:www"))
	code, out, _ := runWeir(t, "policy", "diff", old, with("app: web", "8080"))
	assert.Zero(t, code, "the name and the number are the same port: %s", out)
}

func TestEachCommandKnowsItsFormats(t *testing.T) {
	for format, begin := range map[string]string{"csv": "from,", "markdown": "| FROM", "dot": "strict digraph", "svg": "<svg", "html": "<!DOCTYPE html>"} {
		_, out, errOut := runWeir(t, "policy", "table", shop, "-o", format)
		assert.True(t, strings.HasPrefix(out, begin), "%s%s", out, errOut)
	}
	_, out, _ := runWeir(t, "policy", "diff", shop, shop, "-o", "markdown")
	assert.Equal(t, "### Network policy: nothing differs\n", out)
	_, _, errOut := runWeir(t, "policy", "diff", shop, shop, "-o", "svg")
	assert.Contains(t, errOut, `--output "svg" is not known; give table, json or markdown`)
}
