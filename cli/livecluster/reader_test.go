package livecluster

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/history/copies"
)

func day(n int) time.Time { return time.Date(2026, 5, n, 0, 0, 0, 0, time.UTC) }

type server struct {
	objects map[string]copies.Object
	failure error
}

// newServer has kept departed nodes since a day.
func newServer(since int) *server {
	s := &server{objects: map[string]copies.Object{}}
	for i := range copies.Archives {
		s.objects[copies.ArchiveName(i)] = copies.Object{ObjectMeta: metav1.ObjectMeta{Name: copies.ArchiveName(i), CreationTimestamp: metav1.NewTime(day(since))}}
	}
	return s
}

func (s *server) addNode(name string, joined, left time.Time) {
	meta := metav1.ObjectMeta{Name: name, Annotations: map[string]string{copies.JoinedAnnotation: joined.Format(time.RFC3339)}}
	s.objects[name] = copies.Object{ObjectMeta: meta, Spec: copies.Spec{Left: left}}
}

func (s *server) ListMetadata(context.Context, string) (all []metav1.ObjectMeta, err error) {
	for _, o := range s.objects {
		all = append(all, o.ObjectMeta)
	}
	return all, s.failure
}

func (s *server) Get(_ context.Context, at string, into any) error {
	*into.(*copies.Object) = s.objects[path.Base(at)]
	return nil
}

// summary answers on day 20, when the node "old" has watched since day 1, and "new" since day 10.
func (s *server) summary(t *testing.T, since int) history.Summary {
	s.addNode("new", day(10), time.Time{})
	answer := &history.Record{Since: day(since), Until: day(20), Nodes: []history.Coverage{
		{Node: "old", Watched: []history.Interval{{From: day(1), To: day(20)}}},
		{Node: "new", Watched: []history.Interval{{From: day(10), To: day(20)}}},
	}}
	DepartedReader{s}.Complete(t.Context(), answer, "")
	return answer.Summary("")
}

func TestANewNodeShortensThePeriodOnlyIfItMayHaveReplacedAnUnknownOne(t *testing.T) {
	whole := newServer(1).summary(t, 2)
	assert.Equal(t, day(2), whole.From)
	assert.Empty(t, whole.Gaps)
	assert.Empty(t, whole.Notes)

	late := newServer(15).summary(t, 2)
	assert.Equal(t, day(10), late.From)
	assert.Regexp(t, "left before 2026-05-15 .* are unknown", late.Notes)
}

func TestEachLostNodeIsNamedForTheTimeThatItWasThere(t *testing.T) {
	s := newServer(1)
	for i := range 30 {
		s.addNode(fmt.Sprintf("spot-%02d", i), day(3), day(4))
	}

	lines := strings.Join(s.summary(t, 2).Lines(), "\n")
	for i := range 30 {
		assert.Contains(t, lines, fmt.Sprintf("spot-%02d", i))
	}
	assert.Empty(t, s.summary(t, 5).Gaps)
}

func TestAFailureToListTheCopiesIsAGap(t *testing.T) {
	s := newServer(1)
	s.failure = errors.New("timeout")
	assert.Regexp(t, "cannot be listed: timeout", s.summary(t, 12).Gaps)
}

func TestARelayDoesNotHideTheEndOfADeadNode(t *testing.T) {
	s := newServer(1)
	s.addNode("dead", day(3), day(4).Add(2*time.Minute))
	relayed := history.Coverage{Node: "dead", Gone: true, Watched: []history.Interval{{From: day(3), To: day(4)}}}
	answer := &history.Record{Until: day(20), Nodes: []history.Coverage{relayed}}

	DepartedReader{s}.Complete(t.Context(), answer, "")
	assert.Equal(t, []string{"node dead: its agent was gone by 2026-05-04 00:02 UTC, and its record ends at 2026-05-04 00:00 UTC"}, answer.Summary("").Gaps)
}
