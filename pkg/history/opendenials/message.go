package opendenials

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/util/spell"
	"github.com/weirnet/weir/pkg/workload"
)

const callsInMessage = 5

// notice is a denial as the team of one of its ends hears of it.
type notice struct {
	*history.Row
	pod       *workload.Pod // that gets the Event; it may be nil
	forServer bool
}

// noticesOf returns one for the client, and one for a server that has denied a node or a pod of another namespace.
func noticesOf(d Denial) []notice {
	notices := []notice{{Row: d.Row, pod: d.ClientPod}}
	if d.Ingress && foreignClient(d.Row) != "" {
		notices = append(notices, notice{Row: d.Row, pod: d.ServerPod, forServer: true})
	}
	return notices
}

// forOneMessage returns the notices of a recipient that one Event can tell. The others wait for the next.
// Equal texts count once, so their number does not tell how many workloads another namespace has.
// All have the same client, because a command would allow each of its clients on each of its ports.
func forOneMessage(notices []notice) (told []notice) {
	isTold := map[string]bool{}
	for _, n := range notices {
		if text := n.describe(); !isTold[text] && len(told) < callsInMessage && n.Caller() == notices[0].Caller() {
			isTold[text] = true
			told = append(told, n)
		}
	}
	return told
}

// message describes the result of forOneMessage, and gives the command that allows just these calls.
func message(notices []notice, secret history.Secret) string {
	var texts, calls []string
	for _, n := range notices {
		texts = append(texts, n.describe())
		call := n.CallName()
		if !n.forServer && hiddenServer(n.Row) != "" {
			call = n.CallKey()
		}
		calls = append(calls, secret.Seal(call))
	}
	slices.Sort(texts)

	first := notices[0]
	direction, command := "to", first.AllowCommand("--live", calls...)
	if first.forServer {
		direction = "from"
	}
	if first.forServer && first.From.Namespace() != "" {
		command = first.AdmitCommand("--live", secret.Seal(first.CallerKey()), calls...)
	}

	return fmt.Sprintf("Network policy denies calls %s %s. To allow them, an administrator adds rules to the directory of the policies: %s --into policies",
		direction, strings.Join(texts, ", "), command)
}

// foreignClient returns what stands for a node or for a pod of another team; empty: the client is neither.
func foreignClient(r *history.Row) string {
	switch namespace := r.From.Namespace(); {
	case mesh.PeerOf(r.Example.FromPod) != "":
		return "another cluster"
	case namespace != "" && namespace != r.To.Namespace():
		return "the namespace " + namespace
	case r.Caller() == labels.NameKubeAPIServer:
		return "the API server or its node"
	case slices.Contains(history.NodeEntities, r.Caller()):
		return "a node"
	}
	return ""
}

// hiddenServer returns what stands for a server that the client's team may not learn of; empty: it may.
func hiddenServer(r *history.Row) string {
	switch namespace := r.To.Namespace(); {
	case mesh.PeerOf(r.Example.ToPod) != "":
		return "another cluster"
	case namespace != "" && namespace != r.From.Namespace():
		return "another namespace"
	}
	return ""
}

// describe tells the other end, the port and the request. A server's team does not learn the names that a client has asked for.
func (n notice) describe() string {
	_, server := n.Names()
	peer, name := cmp.Or(hiddenServer(n.Row), server), n.Request.Name
	if n.forServer {
		peer, name = foreignClient(n.Row), ""
	}

	text := peer + " on " + n.Ports()
	if q := n.Request; q.Protocol != "" {
		text += " (" + strings.TrimSpace(cmp.Or(q.Method, q.Protocol)+" "+name) + ")"
	}
	if n.BySwitch() {
		text += " (let through by the emergency switch)"
	}
	return spell.Printable(text)
}
