package livecluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/history/copies"
)

// slack is the time in which the parts of an installation start, and in which a departure is noticed.
const slack = 5 * time.Minute

// CopyServer is the API server. Its errors are those of apimachinery.
type CopyServer interface {
	ListMetadata(ctx context.Context, path string) ([]metav1.ObjectMeta, error)
	Get(ctx context.Context, path string, into any) error
}

// DepartedReader adds the copies to the answers of the agents.
type DepartedReader struct{ Server CopyServer }

// completion is one call of Complete.
type completion struct {
	answer    *history.Record
	namespace string

	answered map[string]int // the places in answer.Nodes before the call
	departed []history.Coverage
}

// Complete adds the rows of the nodes that have left or do not answer, if they have an end in a namespace; empty: in any.
// The coverage names what cannot be read.
func (r DepartedReader) Complete(ctx context.Context, answer *history.Record, namespace string) {
	objects, err := r.Server.ListMetadata(ctx, copies.Path)
	keptSince := newestArchive(objects)

	switch {
	case apierrors.IsForbidden(err):
		answer.Notes = append(answer.Notes, "nodes that have left are unknown, because you may not list "+copies.CRD)
		return
	case err != nil && !apierrors.IsNotFound(err):
		answer.Nodes = append(answer.Nodes, copies.Loss(answer.Until, fmt.Sprintf("the copies of the history cannot be listed: %v", err)))
		return
	case keptSince.IsZero() && len(objects) == 0:
		answer.Notes = append(answer.Notes, "nodes that have left are unknown unless a relay keeps them, because the cluster has no "+copies.Kind)
		return
	}

	c := completion{answer: answer, namespace: namespace, answered: map[string]int{}}
	for i, n := range answer.Nodes {
		c.answered[n.Node] = i
	}

	for _, o := range objects {
		present := c.presentNode(o.Name)
		if present != nil {
			present.Joined = copies.JoinedOf(&o)
		}
		if !copies.IsArchive(o.Name) && (present == nil || len(present.Watched) == 0) {
			r.read(ctx, &c, o.Name, c.addNode)
		}
	}

	// The archives come last, because the operator may have moved a node there meanwhile.
	for i := range copies.Archives {
		r.read(ctx, &c, copies.ArchiveName(i), c.addArchive)
	}
	c.finish(keptSince)
}

// newestArchive returns the time since which departed nodes have been kept. The operator replaces a deleted archive.
func newestArchive(objects []metav1.ObjectMeta) (newest time.Time) {
	for _, o := range objects {
		if copies.IsArchive(o.Name) && o.CreationTimestamp.After(newest) {
			newest = o.CreationTimestamp.Time
		}
	}
	return newest
}

func (r DepartedReader) read(ctx context.Context, c *completion, name string, add func(*copies.Object) error) {
	var o copies.Object
	err := r.Server.Get(ctx, copies.Path+"/"+name, &o)
	if apierrors.IsNotFound(err) && !copies.IsArchive(name) {
		return
	}
	if err == nil {
		err = add(&o)
	}
	if err != nil {
		c.departed = append(c.departed, copies.Loss(c.answer.Until, fmt.Sprintf("the %s %s cannot be read: %v", copies.Kind, name, err)))
	}
}

// presentNode returns nil for a node without an agent.
func (c *completion) presentNode(name string) *history.Coverage {
	if i, found := c.answered[name]; found && !c.answer.Nodes[i].Gone {
		return &c.answer.Nodes[i]
	}
	return nil
}

func (c *completion) addNode(o *copies.Object) error {
	record, _ := o.AsDeparted(cmp.Or(o.Spec.Left, c.answer.Until)) // its coverage has the error
	c.addRows(record)

	switch silent := c.presentNode(o.Name); {
	case silent == nil:
		c.departed = append(c.departed, record.Nodes[0])
	case len(record.Nodes[0].Watched) > 0:
		silent.Watched = record.Nodes[0].Watched
		silent.FromCopy = true
		silent.Problem = fmt.Sprintf("its record ends at %s, and %s", copies.FormatTime(record.Until), silent.Problem)
	}
	return nil
}

func (c *completion) addArchive(o *copies.Object) error {
	record, err := copies.Unpack(o.Copy.Record)
	c.addRows(record)
	c.departed = append(c.departed, record.Nodes...)
	return err
}

func (c *completion) addRows(record *history.Record) {
	for _, row := range record.Rows() {
		if row.IsSelected(c.answer.Since, c.namespace) {
			c.answer.Add(*row)
		}
	}
}

func (c *completion) finish(keptSince time.Time) {
	for _, n := range c.departed {
		c.completeRelayed(n)
	}
	c.departed = slices.DeleteFunc(c.departed, func(n history.Coverage) bool {
		return n.Left.Before(c.answer.Since) || c.isCoveredByAnswer(n)
	})
	c.answer.Nodes = append(c.answer.Nodes, copies.NewestFirst(c.departed)...)

	// A node that joined earlier may have replaced one that nobody knows, so it must shorten the covered period.
	for i, n := range c.answer.Nodes {
		ofRelay := n.Gone && n.Left.IsZero()
		if n.Joined.Before(keptSince) && !ofRelay {
			c.answer.Nodes[i].Joined = time.Time{}
		}
	}
	if c.answer.Begin().Before(keptSince.Add(-slack)) {
		c.answer.Notes = append(c.answer.Notes, "nodes that left before "+copies.FormatTime(keptSince)+" are unknown unless a relay keeps them")
	}
}

// completeRelayed adds what a relay cannot know of a departed node: when it came, and whether pods ran after its last answer.
func (c *completion) completeRelayed(departed history.Coverage) {
	if c.presentNode(departed.Node) != nil || !c.isCoveredByAnswer(departed) {
		return
	}

	relayed := &c.answer.Nodes[c.answered[departed.Node]]
	relayed.Joined, relayed.Left = departed.Joined, departed.Left
	if departed.Problem != "" {
		relayed.Problem = copies.CutShort(departed.Left, relayed.Watched[len(relayed.Watched)-1].To)
	}
}

// isCoveredByAnswer reports whether a departed node has come back with its record, or a relay has followed it to its end.
func (c *completion) isCoveredByAnswer(departed history.Coverage) bool {
	i, found := c.answered[departed.Node]
	if !found || len(c.answer.Nodes[i].Watched) == 0 {
		return false
	}

	watched := c.answer.Nodes[i].Watched
	return watched[0].From.Before(departed.Left) && watched[len(watched)-1].To.After(departed.Left.Add(-slack))
}
