package ui

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
)

// open returns the view of a folder together with more YAML.
func open(t *testing.T, path, more string) *FolderView {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(dir+"/more.yaml", []byte(more), 0o600))
	v := &FolderView{Path: dir, Read: func() (FolderInput, error) {
		f, err := folder.Read(path, folder.Options{ClusterName: "default", Labels: labels.DefaultFilter()}, types.ModeDefault, dir)
		require.NoError(t, err, more)
		return FolderInput{Sketch: f.Sketch}, nil
	}}
	_, err := v.Table()
	require.NoError(t, err)
	return v
}

func cells(v *FolderView) map[string]string {
	all := map[string]string{}
	for _, row := range v.last.table.Rows {
		for i, letters := range row.Cells {
			if letters != "-" {
				all[row.Name+">"+v.last.table.Columns[i]] = letters
			}
		}
	}
	return all
}

func isDenied(letters string) bool { return strings.ContainsAny(letters, "IEB") }

func offerFor(t *testing.T, v *FolderView, cell string) Remedy {
	_, r, err := v.Explain(cell)
	require.NoError(t, err, cell)
	return r
}

func deployment(name, podLabels string, port int) string {
	return fmt.Sprintf(`{apiVersion: apps/v1, kind: Deployment, metadata: {name: %s, namespace: t}, spec: {selector: {matchLabels: {%s}},
  template: {metadata: {labels: {%[2]s}}, spec: {containers: [{name: c, ports: [{name: main, containerPort: %d}]}]}}}}
---
`, name, podLabels, port)
}

func networkPolicy(name, spec string) string {
	return fmt.Sprintf("{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: %s, namespace: t}, spec: {%s}}\n---\n", name, spec)
}

func TestEachDenialHasAPolicyThatAllowsItOrNamesItsDenyRule(t *testing.T) {
	for path, denyRule := range map[string]string{"../../examples/shop": "ops/scanner>shop/", "testdata/tiers.yaml": ">t/vault"} {
		v := open(t, path, "")
		mended := 0
		for cell, letters := range cells(v) {
			r := offerFor(t, v, cell)
			switch {
			case !isDenied(letters):
				require.Zero(t, r, cell)
			case strings.Contains(cell, denyRule):
				require.Empty(t, r.YAML, cell)
				require.Contains(t, r.Obstacles[0], "At ingress, the deny rule", cell)
			default:
				require.NotEmpty(t, r.YAML, "%s: %s", cell, r.Obstacles)
				after := open(t, path, r.YAML)
				require.False(t, isDenied(cells(after)[cell]), "%s\n%s", cell, r.YAML)
				checkOffer(t, v, after, cell, r)
				mended++
			}
		}
		require.Positive(t, mended, path)
	}
}

func TestAnOfferedPolicyTellsWorkloadsApartByTheirOwnSelectors(t *testing.T) {
	for name, pair := range map[string][2]string{
		"two tiers":                  {"app: x, tier: front", "app: x, tier: admin"},
		"a primary and its replica":  {"app: x, role: primary", "app: x, role: replica"},
		"a canary":                   {"app: x, track: stable", "app: x, track: canary"},
		"a canary with a label more": {"app: x", "app: x, track: canary"},
		"two versions":               {"app: x, version: v1", "app: x, version: v2"},
	} {
		// The second policy gives the other workload a row and a column of its own.
		objects := deployment("one", pair[0], 80) + deployment("other", pair[1], 80) + deployment("db", "app: db", 5432) +
			networkPolicy("closed", "podSelector: {}, policyTypes: [Ingress, Egress]") +
			networkPolicy("other", "podSelector: {matchLabels: {"+pair[1]+"}}, ingress: [{from: [{ipBlock: {cidr: 192.0.2.0/24}}]}]") +
			networkPolicy("db", "podSelector: {matchLabels: {app: db}}, ingress: [{from: [{ipBlock: {cidr: 192.0.2.0/25}}]}]")
		v := open(t, t.TempDir(), objects)

		for _, cell := range []string{"t/one>t/db:5432/TCP", "t/db>t/one:80/TCP"} {
			r := offerFor(t, v, cell)
			require.Empty(t, r.Others, name)
			require.NotContains(t, fmt.Sprint(r.Notes), "may change", name)

			want := cells(v)
			want[cell] = "."
			after := cells(open(t, t.TempDir(), objects+r.YAML))
			for other, letters := range want {
				require.Equal(t, isDenied(letters), isDenied(after[other]), "%s: %s\n%s", name, other, r.YAML)
			}
		}
	}
}

func TestAnOfferedPolicyNamesAWorkloadThatNoSelectorKeepsOut(t *testing.T) {
	v := open(t, t.TempDir(), `{apiVersion: v1, kind: Pod, metadata: {name: report, namespace: t, labels: {app: web}}, spec: {serviceAccountName: report}}
---
{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: report, namespace: t},
 spec: {endpointSelector: {matchLabels: {io.cilium.k8s.policy.serviceaccount: report}}, ingress: [{}]}}
---
`+deployment("web", "app: web", 80)+deployment("db", "app: db", 5432)+networkPolicy("db", "podSelector: {matchLabels: {app: db}}"))

	want := OtherChange{From: []string{"t/report"}, To: []string{"t/db"}, Ports: "5432/TCP", Verdict: "allow"}
	require.Equal(t, []OtherChange{want}, offerFor(t, v, "t/web>t/db:5432/TCP").Others)
}

func TestThePolicyForTheWorldNamesNoAddress(t *testing.T) {
	v := open(t, t.TempDir(), deployment("db", "app: db", 5432)+networkPolicy("db", "podSelector: {}"))
	require.Regexp(t, `fromEntities:\s+- world\n`, offerFor(t, v, "world>t/db:5432/TCP").YAML)
}

func TestARangeFromThePortZeroGetsAPolicy(t *testing.T) {
	const someOfUDP = "ingress: [{from: [{ipBlock: {cidr: 192.0.2.0/24}}], ports: [{protocol: UDP}]}, {from: [{ipBlock: {cidr: 10.0.0.0/24}}], ports: [{protocol: UDP, port: 1}, {protocol: UDP, port: 53}]}]"
	objects := "{apiVersion: v1, kind: Pod, metadata: {name: db, namespace: t, labels: {app: db}}}\n---\n"
	for ports, rules := range map[string]string{"0/UDP": someOfUDP, "0-52/UDP": strings.Replace(someOfUDP, "port: 1}", "port: 54}", 1)} {
		v := open(t, t.TempDir(), objects+networkPolicy("db", "podSelector: {}, "+rules))
		require.NotEmpty(t, offerFor(t, v, "world>t/db:"+ports).YAML, ports)
	}
}

func TestAPanelShowsTheTextThatTheTableWasMadeFrom(t *testing.T) {
	objects := deployment("db", "app: db", 5432) + networkPolicy("db", "podSelector: {}")
	v := open(t, t.TempDir(), objects)
	stamp := v.Stamp()
	require.Equal(t, stamp, v.Stamp())

	require.NoError(t, os.WriteFile(v.Path+"/more.yaml", []byte(strings.Repeat(networkPolicy("new", "podSelector: {}"), 5)+objects), 0o600))
	x, _, err := v.Explain("world>t/db:5432/TCP")
	require.NoError(t, err)
	require.Contains(t, x.Rules[0].Policies[0].Yaml, "kind: NetworkPolicy, metadata: {name: db,")
	require.NotEqual(t, stamp, v.Stamp())
}
