package ui

import (
	"cmp"
	"path"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	flowv1 "github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/internal/history"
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

// drawn returns the colour or the note of each pair of cards.
func drawn(s *snapshot, ring ...*flowv1.Edge) map[string]string {
	edges := s.edges(anyFlow)
	for _, e := range ring {
		if !s.takesPodForOutside(e) {
			edges.Add(e)
		}
	}
	notes := s.closeDenials(edges)

	pairs := map[string]string{}
	for _, e := range edges {
		colour := "green"
		if e.Denied > 0 {
			colour = cmp.Or(notes[e.Flow], "red")
		}
		pairs[path.Join(e.Source.Namespace, e.Source.Name)+" "+path.Join(e.Destination.Namespace, e.Destination.Name)] = colour
	}
	return pairs
}

func TestOnlyOpenDenialsAreRed(t *testing.T) {
	const web, db, pair = "shop/web", "shop/db", "shop/web shop/db"
	for review, want := range map[history.Review]string{
		history.ReviewOpen:     "red",
		"":                     "red",
		history.ReviewAllowed:  "green",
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
	assert.Equal(t, "red", drawn(mended, mended.edgeOf(call(web, db, 80, denied(""), later)))[pair], "it was denied again")
}

func TestAFlowWhosePodWasNamedLaterIsNotRedBesideItsRow(t *testing.T) {
	s := recordedAt(noon, call("shop/web", "shop/db", 80, denied(history.ReviewAllowed)))
	nameless := call("shop/identity 270", "shop/db", 80, denied(""))
	assert.Equal(t, "was denied before its pod had a name", drawn(s, s.edgeOf(nameless))["shop/identity 270 shop/db"])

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
