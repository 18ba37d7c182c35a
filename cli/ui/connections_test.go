package ui

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/pkg/history"
)

func denied(review history.Review) func(*history.Row) {
	return func(r *history.Row) { r.Outcome, r.Review = history.Denied, review }
}

func recordedAt(until time.Time, rows ...*history.Row) *snapshot {
	record := &history.Record{Until: until}
	for _, r := range rows {
		record.Add(*r)
	}
	return newSnapshot(record, "")
}

// drawn returns the colours or the notes of each pair of cards.
func drawn(s *snapshot, ring ...*flowv1.Edge) map[string]string {
	s.connect()
	d := s.draw(s.drawRecord("", anyFlow), &flowv1.GetMapResponse{Edges: ring})

	colours := map[string][]string{}
	for _, e := range d.edges {
		colour := cmp.Or(d.unknown[e.Flow], "green")
		if e.Denied > 0 {
			colour = cmp.Or(d.closed[e.Flow], "red")
		}
		pair := path.Join(e.Source.Namespace, e.Source.Name) + " " + path.Join(e.Destination.Namespace, e.Destination.Name)
		colours[pair] = append(colours[pair], colour)
	}

	pairs := map[string]string{}
	for pair, all := range colours {
		slices.Sort(all)
		pairs[pair] = strings.Join(all, ", ")
	}
	return pairs
}

func TestOnlyOpenDenialsAreRed(t *testing.T) {
	const web, db, pair = "shop/web", "shop/db", "shop/web shop/db"
	for review, want := range map[history.Review]string{
		history.ReviewOpen:     "red",
		"":                     "red",
		history.ReviewAllowed:  "green",
		history.ReviewUnheard:  "the client's node is not heard",
		history.ReviewGone:     "was denied; a workload is gone",
		history.ReviewDenyRule: "by a deny rule",
	} {
		s := recordedAt(noon, call(web, db, 80), call(web, db, 80, atIngress, denied(review)))
		assert.Equal(t, want, drawn(s)[pair], review)
	}

	old := recordedAt(noon.Add(2*time.Hour), call(web, db, 80, denied(history.ReviewOpen)))
	assert.Equal(t, "denied over an hour ago", drawn(old)[pair])
	assert.Equal(t, "red", drawn(newSnapshot(old.Record, "24h"))[pair], "the viewer has chosen that time")

	half := recordedAt(noon, call(web, db, 80, denied(history.ReviewAllowed)), call(web, db, 80, atIngress, denied(history.ReviewOpen)))
	assert.Equal(t, "red", drawn(half)[pair], "only one end is mended")

	mended := recordedAt(noon, call(web, db, 80, denied(history.ReviewAllowed)))
	assert.Equal(t, "green, red", drawn(mended, mended.edgeOf(call(web, db, 80, denied(""), later)))[pair], "it was denied again")
}

func TestAFlowWhosePodWasNamedLaterIsNotRedBesideItsRow(t *testing.T) {
	s := recordedAt(noon, call("shop/web", "shop/db", 80, denied(history.ReviewAllowed)))
	nameless := call("shop/identity 270", "shop/db", 80, denied(""))
	assert.NotContains(t, drawn(s, s.edgeOf(nameless)), "shop/identity 270 shop/db")

	fresh := call("shop/new", "shop/db", 80, denied(""), later)
	assert.Equal(t, "red", drawn(s, s.edgeOf(fresh))["shop/new shop/db"], "the next record will have it")
}

func TestACallToADeletedPodLeavesAWorkingPairGreen(t *testing.T) {
	deleted := func(r *history.Row) { r.To.Labels, r.Example.ToPod = nil, "shop/db-1" }
	s := recordedAt(noon, call("shop/web", "shop/db", 80), call("shop/web", "shop/db", 80, denied(""), deleted))
	assert.Equal(t, map[string]string{"shop/web shop/db": "green"}, drawn(s))
}

func TestAPodIsNotDrawnAsTheOutside(t *testing.T) {
	named := func(r *history.Row) { r.Example.FromPod = "shop/web-1" }
	beforeAdoption := call("10.0.0.1", "shop/db", 80, atIngress)
	ofDepartedNode := call("shop/web", "10.0.1.7", 80, denied(history.ReviewUnknownPod))
	onlyInRing := call("10.0.0.2", "shop/cache", 80, atIngress)
	visitor := call("203.0.113.9", "shop/web", 80, atIngress)

	s := recordedAt(noon, call("shop/web", "shop/db", 80, named), beforeAdoption, ofDepartedNode, visitor)
	assert.Equal(t, map[string]string{
		"shop/web shop/db":     "green",
		"unknown-pod shop/db":  "green",
		"shop/web unknown-pod": "was denied; no known pod or node",
		"world shop/web":       "green",
	}, drawn(s, s.edgeOf(beforeAdoption), s.edgeOf(ofDepartedNode), s.edgeOf(onlyInRing), s.edgeOf(visitor)))
}

func TestReleasesAndRunsShareACard(t *testing.T) {
	ownedBy := func(owner, label string) func(*history.Row) {
		return func(r *history.Row) {
			r.From.Workload = owner
			r.From.Labels = append(r.From.Labels, "k8s:"+label)
		}
	}
	s := recordedAt(noon,
		call("shop/cart", "shop/db", 80, ownedBy("Deployment/cart-blue", "slot=blue")),
		call("shop/cart", "shop/db", 80, ownedBy("Deployment/cart-green", "slot=green")),
		call("shop/migrate", "shop/db", 80, ownedBy("Job/migrate-1", "job-name=migrate-1")),
		call("shop/migrate", "shop/db", 80, ownedBy("Job/migrate-2", "job-name=migrate-2")),
		call("shop/web", "shop/db", 80),
	)
	assert.Equal(t, map[string]string{"shop/cart shop/db": "green", "shop/migrate shop/db": "green", "shop/web shop/db": "green"}, drawn(s))
}

func get(path string) func(*history.Row) {
	return func(r *history.Row) { r.Request = history.Request{Protocol: "HTTP", Method: "GET", Path: path} }
}

func TestAPairAndPortShowsEveryStateThatItHolds(t *testing.T) {
	const web, db = "shop/web", "shop/db"
	open := denied(history.ReviewOpen)
	ipv6 := func(r *history.Row) { r.IPv6 = true }
	unheard := func(r *history.Row) { r.Review = history.ReviewUnheard }
	inPeer := func(r *history.Row) { r.Example.ToPod = "shop/db-0@west" }
	withVersion := func(r *history.Row) { r.From.Labels = append(r.From.Labels, "k8s:version=2") }

	for name, c := range map[string]struct {
		rows []*history.Row
		want string
	}{
		"two addresses":                               {[]*history.Row{call("192.0.2.7", db, 80, atIngress), call("192.0.2.8", db, 80, atIngress, open)}, "green, red"},
		"two families":                                {[]*history.Row{call(web, db, 80), call(web, db, 80, ipv6, open)}, "green, red"},
		"two requests":                                {[]*history.Row{call(web, db, 80), call(web, db, 80, get("/a")), call(web, db, 80, get("/b"), open)}, "green, red"},
		"only a denied request":                       {[]*history.Row{call(web, db, 80), call(web, db, 80, get("/b"), open)}, "red"},
		"a request whose connection is denied":        {[]*history.Row{call(web, db, 80, get("/a")), call(web, db, 80, atIngress, open)}, "red"},
		"a client's label that only the server keeps": {[]*history.Row{call(web, db, 80), call(web, db, 80, atIngress, withVersion, open)}, "red"},
		"a server that is not heard":                  {[]*history.Row{call(web, db, 80, unheard), call(web, db, 80, get("/a"))}, noteNoServer},
		"a server in another cluster":                 {[]*history.Row{call(web, db, 80, inPeer)}, notePeer},
	} {
		assert.Equal(t, []string{c.want}, slices.Collect(maps.Values(drawn(recordedAt(noon, c.rows...)))), name)
	}
}

func TestAMendedRequestListsTheDenialsThatRemain(t *testing.T) {
	mended := call("shop/web", "shop/db", 80, get("/a"), denied(history.ReviewAllowed))
	open := call("shop/web", "shop/db", 80, get("/b"), denied(history.ReviewOpen))
	s := recordedAt(noon, mended, open, call("shop/web", "shop/db", 81, denied(history.ReviewOpen)))
	s.connect()

	chosen := s.byRow[s.nameOf(mended)]
	assert.Equal(t, history.Allowed, chosen.shown.Outcome)

	others, more := s.beside(chosen)
	assert.Equal(t, []listed{{Flow: s.nameOf(open), Text: "GET /b", State: stateDenied}}, others)
	assert.Zero(t, more)
}
