package recording

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/offline/suggest"
	"github.com/weirnet/weir/pkg/history"
)

func podOf(app string, age time.Duration) string {
	return fmt.Sprintf(`{kind: Pod, metadata: {namespace: shop, name: %s-1, labels: {app: %[1]s}, creationTimestamp: %q,
  ownerReferences: [{kind: Deployment, name: %[1]s, controller: true}]}}`, app, recordBegan.Add(-age).Format(time.RFC3339))
}

func TestWarningsNameWhatTheRecordLacksInOrderOfHarm(t *testing.T) {
	objects := []string{"{kind: Namespace, metadata: {name: shop}}", podOf("web", time.Hour), podOf("db", time.Hour), podOf("api", -time.Minute)}
	for _, app := range []string{"web", "db", "api", "mailer", "canary"} {
		objects = append(objects, deployed("shop/"+app, "ClusterIP"))
	}
	earlier := suggestion(t, nil, suggest.Options{}, "deleted/web deleted/db 80")
	r := suggestion(t, clusterWith(t, objects...), after(earlier),
		"shop/web shop/api 8080", "shop/api shop/db 8080", "shop/web 203.0.113.12 80", "shop/removed 203.0.113.13 80", "brief/web shop/db 8080")

	assert.NotContains(t, namespacesOf(r), "brief")
	require.Len(t, r.Warnings, 4)
	assert.Regexp(t, `^kubectl apply fails.*: deleted$`, r.Warnings[0])
	assert.Regexp(t, `have not run.*: shop/canary, shop/mailer$`, r.Warnings[1])
	assert.Regexp(t, `^no name is known.*: shop/web \(203.0.113.12\)$`, r.Warnings[2])
	assert.Regexp(t, `started before the record.*: shop/db, shop/web$`, r.Warnings[3])
}

func TestAnAddressWithoutANameIsForgottenOnceItsClientHasRestarted(t *testing.T) {
	for pod, warns := range map[string]bool{"shop/web-1": true, "shop/web-0": false} {
		record := recordWith(t, "shop/web 203.0.113.12 80")
		record.Rows()[0].Example.FromPod = pod
		named := *record.Rows()[0]
		named.To = &history.End{Labels: named.To.Labels, Names: []string{"cdn.test"}}
		named.First, named.Example.ToAddr = named.Last, named.Example.ToAddr.Next()
		record.Add(named)

		r, err := Recording{Record: record, Cluster: clusterWith(t, podOf("web", 0))}.Suggest(suggest.Options{})
		require.NoError(t, err)
		assert.Equal(t, warns, subjectsOf(t, r, "no name is known") != nil, pod)
	}
}

func TestAPodWhoseOwnerWasNotKnownYetIsNoOtherWorkload(t *testing.T) {
	for pod, warns := range map[string]bool{"shop/web-8594495c68-nrndh": false, "shop/debug": true} {
		record := recordWith(t, "shop/web shop/db 80", "shop/web shop/cache 80")
		early := *record.Rows()[1]
		early.From = &history.End{Labels: early.From.Labels}
		early.Example.FromPod = pod
		record.Add(early)

		r, err := Recording{Record: record}.Suggest(suggest.Options{})
		require.NoError(t, err)
		assert.Equal(t, warns, subjectsOf(t, r, "no label separates") != nil, pod)
	}
}
