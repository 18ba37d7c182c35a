package copies

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/history"
)

// The names of the kind.
const (
	APIVersion = "weir.net/v1alpha1"
	Kind       = "WeirHistory"
	CRD        = "weirhistories.weir.net"
	Path       = "/apis/" + APIVersion + "/weirhistories"
)

// JoinedAnnotation has the time at which a Node got its agent, unless the Node is older than the archives.
// A list of metadata shows it without the rows.
const JoinedAnnotation = "weir.net/joined"

// Archives is the number of objects that hold the rows of all departed nodes.
const Archives = 8

const archivePrefix = "weir-departed-"

// drainedFor is the longest time between a drained node's last copy and its departure. After it, pods may have come back.
const drainedFor = time.Hour

// Object is a WeirHistory: that of a node, which has its name, or an archive.
type Object struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`

	Spec Spec `json:"spec"`
	Copy Copy `json:"copy"`
}

// Spec is written by the operator.
type Spec struct {
	MaxBytes int       `json:"maxBytes"`      // of Copy.Record
	Left     time.Time `json:"left,omitzero"` // since when the node has had no agent
	// Inherited has the recent denials of departed nodes, in the form of Copy.Record. The node's agent counts them as its own.
	Inherited string `json:"inherited,omitempty"`
}

// Copy is written by the agent, or for an archive by the operator.
type Copy struct {
	Record  string `json:"record"`  // a history file in gzip and base64; empty: none yet
	Drained bool   `json:"drained"` // the node was cordoned, and ran no workload any more
}

// ArchiveName returns the name of an archive, counted from 0.
func ArchiveName(i int) string { return fmt.Sprint(archivePrefix, i) }

// IsArchive tells an archive from the object of a node.
func IsArchive(name string) bool { return strings.HasPrefix(name, archivePrefix) }

// JoinedOf reads JoinedAnnotation.
func JoinedOf(object *metav1.ObjectMeta) time.Time {
	joined, _ := time.Parse(time.RFC3339, object.Annotations[JoinedAnnotation]) // zero: not known
	return joined
}

// AsDeparted returns the record of a node that has left by a time. It has one coverage, which says what is lost.
// The error is that of Unpack; the record can be used all the same.
func (o *Object) AsDeparted(left time.Time) (*history.Record, error) {
	record, err := Unpack(o.Copy.Record)
	node := history.Coverage{Node: o.Name, Gone: true, Joined: JoinedOf(&o.ObjectMeta), Left: left}
	if len(record.Nodes) == 1 {
		node.Watched = record.Nodes[0].Watched
		node.Preceded = record.Nodes[0].Preceded
		node.HidesClients = record.Nodes[0].HidesClients
		node.Secret = record.Nodes[0].Secret
	}

	switch {
	case err != nil:
		node.Problem = fmt.Sprintf("its agent was gone by %s, and its record is lost: %v", FormatTime(left), err)
	case len(node.Watched) == 0:
		node.Problem = fmt.Sprintf("its agent was gone by %s, and its record is lost, because it had written no copy", FormatTime(left))
	case !o.Copy.Drained || left.Sub(record.Until) > drainedFor:
		node.Problem = CutShort(left, record.Until)
	}

	record.Nodes = []history.Coverage{node}
	return record, err
}

// CutShort is the problem of a node that may have run pods after the end of its record.
func CutShort(left, end time.Time) string {
	return fmt.Sprintf("its agent was gone by %s, and its record ends at %s", FormatTime(left), FormatTime(end))
}

// Loss stands for departed nodes whose names are not known. It is a gap of all answers that reach back before a time.
func Loss(at time.Time, problem string) history.Coverage {
	return history.Coverage{Node: "(departed)", Gone: true, Left: at, Problem: problem}
}

// FormatTime is for texts that are stored, and so have no local zone.
func FormatTime(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 MST") }

// NewestFirst sorts departed nodes, and removes those that were added twice.
func NewestFirst(departed []history.Coverage) []history.Coverage {
	compare := func(a, b history.Coverage) int {
		return cmp.Or(b.Left.Compare(a.Left), cmp.Compare(a.Node, b.Node), cmp.Compare(a.Problem, b.Problem))
	}
	slices.SortFunc(departed, compare)
	return slices.CompactFunc(departed, func(a, b history.Coverage) bool { return compare(a, b) == 0 })
}
