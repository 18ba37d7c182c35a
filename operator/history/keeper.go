package history

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/history/copies"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/source/objects"
)

// The room in etcd, in bytes. Nodes and archives together stay under 64 MiB.
const (
	roomOfAllNodes = 54 << 20
	roomOfNode     = 256 << 10 // at most
	roomOfArchive  = 1 << 20   // etcd refuses objects of 1.5 MiB
	metadataBytes  = 1 << 10
)

// replacementTime is how long an agent's pod may be missing, as in an upgrade, before a Node that still exists counts as departed.
const replacementTime = 2 * time.Minute

// summary is a WeirHistory without its rows.
type summary struct {
	metav1.ObjectMeta `json:"metadata"`

	Spec copies.Spec `json:"spec"`
	Copy struct {
		Drained bool `json:"drained"`
	} `json:"copy"`
}

// node is a Node without its status.
type node struct {
	metav1.ObjectMeta `json:"metadata"`

	Spec corev1.NodeSpec `json:"spec"`
}

func (n node) isCordoned() bool {
	return objects.IsCordoned(&corev1.Node{ObjectMeta: n.ObjectMeta, Spec: n.Spec})
}

// knownNode is what the cache keeps of a Node.
type knownNode struct {
	name       string
	isCordoned bool
}

func reduceNode(n *corev1.Node) knownNode { return knownNode{n.Name, objects.IsCordoned(n)} }

type agentPod struct {
	metav1.ObjectMeta `json:"metadata"`

	Spec struct {
		NodeName    string `json:"nodeName"`
		HostNetwork bool   `json:"hostNetwork"`
	} `json:"spec"`
}

// nodeOf returns the node of an agent's pod, and "" for another pod with that label.
func nodeOf(pod *agentPod) string {
	if !pod.Spec.HostNetwork {
		return ""
	}
	return pod.Spec.NodeName
}

// Keeper is the controller. Calls of Sync must not overlap.
type Keeper struct {
	Now func() time.Time

	days       int
	objects    k8s.Resource[copies.Object]
	nodes      k8s.Resource[node]
	knownNodes *k8s.Cache[knownNode]
	stored     *k8s.Cache[summary]
	agents     *k8s.Cache[string] // their nodes

	missingSince map[string]time.Time // of the agent's pod, by node
	expiredAt    time.Time

	handed   map[string]string // the versions of the departed nodes' objects whose denials the heir has
	handedAt time.Time
}

// New watches the agents of a namespace until ctx ends. The keeper keeps departed nodes for a number of days.
func New(ctx context.Context, group *sync.WaitGroup, c *k8s.Client, namespace string, days int) *Keeper {
	agents := k8s.At[agentPod](c, "/api/v1/namespaces/"+namespace+"/pods").Selected("app.kubernetes.io/name=weir")
	return &Keeper{
		Now:          time.Now,
		days:         days,
		objects:      k8s.At[copies.Object](c, copies.Path),
		nodes:        k8s.At[node](c, "/api/v1/nodes"),
		knownNodes:   k8s.Reduced(ctx, group, c.Nodes(), reduceNode),
		stored:       k8s.At[summary](c, copies.Path).Cache(ctx, group),
		agents:       k8s.Reduced(ctx, group, agents, nodeOf),
		missingSince: map[string]time.Time{},
	}
}

// Sync makes one pass. It sends no request while nothing changes.
func (k *Keeper) Sync(ctx context.Context) error {
	isListed := k.stored.Listed() && k.agents.Listed() && k.knownNodes.Listed()
	stored, errStored := k.stored.All()
	agents, errAgents := k.agents.All()
	knownNodes, errNodes := k.knownNodes.All()
	if err := errors.Join(errStored, errAgents, errNodes); err != nil || !isListed {
		return err
	}

	nodes := map[string]knownNode{}
	for _, n := range knownNodes {
		nodes[n.name] = n
	}

	present := map[string]bool{}
	for _, name := range agents {
		if name != "" {
			present[name] = true
		}
	}

	var ofNodes, archives []summary
	exists := map[string]bool{}
	for _, o := range stored {
		exists[o.Name] = true
		if copies.IsArchive(o.Name) {
			archives = append(archives, o)
		} else {
			ofNodes = append(ofNodes, o)
		}
	}
	joined := maps.Clone(present)
	maps.DeleteFunc(joined, func(node string, _ bool) bool { return exists[node] })

	// After a race with another writer, the next pass sees what that one has left to do.
	return errors.Join(
		k8s.IgnoreRace(k.createArchives(ctx, exists)),
		k8s.IgnoreRace(k.noteReopened(ctx, ofNodes, nodes)),
		k8s.IgnoreRace(k.noteDepartures(ctx, ofNodes, present, nodes)),
		k8s.IgnoreRace(k.shareRoom(ctx, ofNodes, archives, joined)),
		k8s.IgnoreRace(k.handOverAndFold(ctx, ofNodes, present)),
	)
}

func newObject(name string, maxBytes int) copies.Object {
	return copies.Object{
		TypeMeta:   metav1.TypeMeta{APIVersion: copies.APIVersion, Kind: copies.Kind},
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec:       copies.Spec{MaxBytes: maxBytes},
	}
}

func (k *Keeper) createArchives(ctx context.Context, exists map[string]bool) error {
	for i := range copies.Archives {
		if name := copies.ArchiveName(i); !exists[name] {
			if _, err := k.objects.Create(ctx, newObject(name, roomOfArchive)); err != nil {
				return err
			}
		}
	}
	return nil
}

// noteReopened withdraws the mark of a drained copy whose node takes pods again. Its agent may have stopped by then.
func (k *Keeper) noteReopened(ctx context.Context, ofNodes []summary, nodes map[string]knownNode) error {
	for _, o := range ofNodes {
		if n, exists := nodes[o.Name]; !o.Copy.Drained || !exists || n.isCordoned {
			continue
		}

		current, err := k.nodes.Get(ctx, o.Name) // the agent may have seen the cordon before the cache
		if err == nil && !current.isCordoned() {
			_, err = k.objects.Patch(ctx, copies.Object{ObjectMeta: o.ObjectMeta}, "copy", map[string]any{"drained": false})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (k *Keeper) noteDepartures(ctx context.Context, ofNodes []summary, present map[string]bool, nodes map[string]knownNode) error {
	now := k.Now()
	before := k.missingSince
	k.missingSince = map[string]time.Time{}
	for _, o := range ofNodes {
		if !present[o.Name] {
			k.missingSince[o.Name] = cmp.Or(before[o.Name], now)
		}
	}

	for _, o := range ofNodes {
		_, hasNode := nodes[o.Name]

		var left *time.Time
		switch since, isMissing := k.missingSince[o.Name]; {
		case isMissing && o.Spec.Left.IsZero() && (!hasNode || now.Sub(since) >= replacementTime):
			left = new(since.UTC())
		case !isMissing && !o.Spec.Left.IsZero(): // it is back
		default:
			continue
		}

		if _, err := k.objects.Patch(ctx, copies.Object{ObjectMeta: o.ObjectMeta}, "spec", map[string]any{"left": left}); err != nil {
			return err
		}
	}
	return nil
}

// shareRoom creates the objects of new nodes, but only after the others have made room for them.
func (k *Keeper) shareRoom(ctx context.Context, ofNodes, archives []summary, joined map[string]bool) error {
	share := roomOfAllNodes/max(1, len(ofNodes)+len(joined)) - metadataBytes

	// A new size rewrites every object, so it leaves room to grow and to shrink.
	maxBytes := min(roomOfNode, share*4/5)
	for _, o := range ofNodes {
		if o.Spec.MaxBytes > share || o.Spec.MaxBytes < maxBytes/2 {
			if err := k.resize(ctx, o.Name, maxBytes); err != nil {
				return err
			}
		}
	}

	for name := range joined {
		node, err := k.nodes.Get(ctx, name)
		if err != nil && !k8s.NotFound(err) {
			return err
		}

		// A Node from before the installation has run pods that no agent saw.
		object := newObject(name, maxBytes)
		if err == nil && len(archives) > 0 && !isOlder(&node.ObjectMeta, &archives[0].ObjectMeta) {
			object.Annotations = map[string]string{copies.JoinedAnnotation: k.Now().UTC().Format(time.RFC3339)}
		}
		if _, err := k.objects.Create(ctx, object); err != nil {
			return err
		}
	}
	return nil
}

func isOlder(a, b *metav1.ObjectMeta) bool {
	return a.CreationTimestamp.Compare(b.CreationTimestamp.Time) < 0
}

func (k *Keeper) resize(ctx context.Context, name string, maxBytes int) error {
	object, err := k.objects.Get(ctx, name)
	if err != nil {
		return err
	}

	object.Spec.MaxBytes = maxBytes
	if len(object.Copy.Record) > maxBytes {
		record, err := copies.Unpack(object.Copy.Record)
		if errors.Is(err, history.ErrNewer) {
			return err
		}
		// One bad copy must not keep all new nodes waiting. An empty one is reported as lost.
		object.Copy.Record, _ = copies.Pack(record, maxBytes, copies.AsLostEvents)
	}

	_, err = k.objects.Update(ctx, object)
	return err
}
