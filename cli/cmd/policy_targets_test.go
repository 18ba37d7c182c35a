package cmd

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
)

const targetsFolder = "../../offline/folder/testdata/targets"

func TestExplainOfAServiceInEveryFormat(t *testing.T) {
	explain := func(want int, args ...string) string {
		code, out, errOut := runWeir(t, append([]string{"policy", "explain", "-f", targetsFolder}, args...)...)
		require.Equal(t, want, code, out+errOut)
		return out + errOut
	}
	require.Contains(t, explain(exitOK, "web", "svc:api:80"), "\nfor example shop/web -> shop/api-new 8080/TCP: allow\n")
	require.Contains(t, explain(exitOK, "web", "ing:front"), "see its controller as the source")
	require.Contains(t, explain(exitFailed, "web", "api-new"), "the port of api-new is missing")
	require.Contains(t, explain(exitNo, "web", "svc:named", "80"), `shop/web -> svc:shop/named:80: mixed
  allow  shop/web -> shop/api-new 8080/TCP
  deny   shop/web -> shop/api-old 8000/TCP
  note: Service shop/named leaves out pods without a TCP port named "http": shop/api-bare

shop/web -> shop/api-new 8080/TCP: allow
`)
	require.Regexp(t, `shop/api-old 8000/TCP +ingress +decides +deny`, explain(exitNo, "web", "svc:named", "-o", "table"))

	var e gen.Explanation
	require.NoError(t, json.Unmarshal([]byte(explain(exitNo, "web", "svc:named", "-o", "json")), &e))
	require.EqualValues(t, "mixed", e.Verdict)
	require.Len(t, e.Parts, 2)
	require.Equal(t, []string{"shop/web -> shop/api-old 8000/TCP"}, e.Parts[1].Connections)
	require.Equal(t, gen.VerdictDeny, e.Parts[1].Ingress.Verdict)
	require.Zero(t, e.Parts[1].To.Identity)
}
