package suggest_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/proposal"
	"github.com/weirnet/weir/offline/suggest"
)

var rayHead, rayWorker = app("ml/head"), app("ml/worker")

func callsOn(from, to gen.EventPeer, service string, ports ...uint16) (calls []call) {
	for _, port := range ports {
		calls = append(calls, call{from: from, to: to, port: port, service: service})
	}
	return calls
}

func TestOnlyUndeclaredEphemeralPortsBetweenPodsGetAWarningOrARange(t *testing.T) {
	const onePort, wholeRange = "on the ephemeral port 44355/TCP", "the whole ephemeral range 32768-60999/TCP is allowed"
	containers := []string{deployment("ml/worker", "ports: [{containerPort: 44355}, {containerPort: 44887}]")}
	headless := []string{deployment("ml/worker", ""), service("ml/worker", "clusterIP: None, ports: [{port: 44887}]")}

	for name, c := range map[string]struct {
		calls   []call
		objects []string
		warning string
	}{
		"one port":                    {callsOn(rayHead, rayWorker, "", 44355), nil, onePort},
		"two ports":                   {callsOn(rayHead, rayWorker, "", 44355, 44887), nil, wholeRange},
		"a Service declares one":      {callsOn(rayHead, rayWorker, "", 44355, 44887), headless, onePort},
		"the container declares both": {callsOn(rayHead, rayWorker, "", 44355, 44887), containers, ""},
		"through a Service":           {callsOn(rayHead, rayWorker, "ml/worker", 44355, 44887), nil, ""},
		"beside the range":            {callsOn(rayHead, rayWorker, "", 32767, 61000), nil, ""},
		"to an outside host":          {callsOn(rayHead, outsider, "", 44355, 44887), nil, ""},
		"from an outside host":        {callsOn(outsider, rayWorker, "", 44355, 44887), nil, ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := suggestFor(t, clusterOf(t, c.objects...), suggest.Options{}, c.calls...)
			next := c.calls[0]
			next.port = 36827

			assert.Empty(t, cut(t, r, c.calls...))
			assert.Equal(t, c.warning == wholeRange, len(cut(t, r, next)) == 0)
			assert.Equal(t, c.warning != "", strings.Contains(fmt.Sprint(r.Warnings), "ephemeral"), r.Warnings)
			assert.Contains(t, fmt.Sprint(r.Warnings), c.warning)
			assert.NotEmpty(t, cut(t, r, call{from: next.from, to: next.to, port: 22}))
		})
	}
}

func TestALaterRunCountsTheEphemeralPortOfAnEarlierPolicy(t *testing.T) {
	for _, layout := range []proposal.Layout{{}, {Files: true}} {
		first := suggestFor(t, nil, growing(nil, layout), callsOn(rayHead, rayWorker, "", 44355)...).Objects

		other := suggestFor(t, nil, growing(first, layout), callsOn(web, rayWorker, "", 44887)...)
		assert.NotEmpty(t, cut(t, other, callsOn(web, rayWorker, "", 36827)...), "another client starts anew")

		second := suggestFor(t, nil, growing(first, layout), callsOn(rayHead, rayWorker, "", 44887)...)
		assert.Equal(t, []string{
			"suggested-head: ml/app=head -> ml/app=worker on 32768-60999/TCP",
			"suggested-worker: ml/app=head -> ml/app=worker on 32768-60999/TCP",
		}, gained(t, first, second))
		assert.Contains(t, fmt.Sprint(second.Warnings), "32768-60999/TCP is allowed")

		third := suggestFor(t, nil, growing(second.Objects, layout), callsOn(rayHead, rayWorker, "", 38639)...)
		assert.Empty(t, gained(t, second.Objects, third))
	}
}

func TestAPodWithManyChangingPortsKeepsItsNarrowRange(t *testing.T) {
	var passive []uint16
	for i := range uint16(12) {
		passive = append(passive, 50000+9*i)
	}

	r := suggestFor(t, nil, suggest.Options{}, callsOn(web, app("shop/ftp"), "", passive...)...)
	assert.Empty(t, cut(t, r, callsOn(web, app("shop/ftp"), "", 50050)...))
	assert.NotEmpty(t, cut(t, r, callsOn(web, app("shop/ftp"), "", 40000)...))
}
