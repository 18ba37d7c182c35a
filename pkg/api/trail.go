package api

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/util/spell"
)

// maxNames is how many objects a line of the trail names; it only counts the others.
const maxNames = 10

// Who is the process or module that asked for a change.
type Who struct {
	Name string // "file", "delete queue"; empty: a process behind the socket
	UID  uint32 // of the process
	PID  int32  // of the process; 0 if the process is in a PID namespace that the agent cannot see
}

// Sources of changes that do not come by a request.
var (
	ByFile        = Who{Name: "file"}
	ByDeleteQueue = Who{Name: "delete queue"}
)

func (w Who) String() string {
	if w.Name != "" {
		return w.Name
	}
	return fmt.Sprintf("uid %d", w.UID)
}

// Change is one line of the trail.
type Change struct {
	Who      Who
	Action   string // "policy apply"
	What     string // the objects
	Revision uint64 // the first policy revision with the change; 0: the change has no revision
	Err      error  // why it failed, in whole or in part
}

// Trail writes a line of the log for every change that somebody asked for.
type Trail struct{ log *slog.Logger }

// NewTrail writes to a log.
func NewTrail(log *slog.Logger) Trail { return Trail{log} }

// Tell writes one line about a change, whatever the level of the log is.
func (t Trail) Tell(c Change) {
	attrs := []any{"who", c.Who.String()}
	if c.Who.PID != 0 {
		attrs = append(attrs, "pid", c.Who.PID)
	}
	attrs = append(attrs, "action", c.Action, "what", c.What)
	if c.Revision != 0 {
		attrs = append(attrs, "revision", c.Revision)
	}
	if c.Err != nil {
		attrs = append(attrs, "error", c.Err)
	}
	line := slog.NewRecord(time.Now(), slog.LevelInfo, "Change", 0)
	line.Add(attrs...)
	t.log.Handler().Handle(context.Background(), line) // a failure could only be logged
}

// Names joins the names of objects for one line.
func Names(names []string) string {
	if more := len(names) - maxNames; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNames], ", "), more)
	}
	return strings.Join(names, ", ")
}

type peerKey struct{}

// withPeer stores in the context which process is at the other end of a connection.
func withPeer(ctx context.Context, c net.Conn) context.Context {
	u, ok := c.(*net.UnixConn)
	if !ok {
		return ctx
	}
	raw, err := u.SyscallConn()
	if err != nil {
		return ctx
	}
	var cred *unix.Ucred
	if raw.Control(func(fd uintptr) { cred, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) }) != nil || err != nil {
		return ctx
	}
	return context.WithValue(ctx, peerKey{}, Who{UID: cred.Uid, PID: cred.Pid})
}

// peer returns the process that sent a request.
func peer(ctx context.Context) Who {
	if w, ok := ctx.Value(peerKey{}).(Who); ok {
		return w
	}
	return Who{Name: "unknown"}
}

// changing reports whether an operation may change something.
func changing(r *http.Request, operation string) bool {
	return r.Method != http.MethodGet && r.Method != http.MethodHead && operation != "ValidatePolicy"
}

// follow writes a line for every operation that changes something. If asked does not know
// the operation, the line has its name and path.
func (t Trail) follow(next gen.StrictHandlerFunc, operation string) gen.StrictHandlerFunc {
	return func(ctx context.Context, w http.ResponseWriter, r *http.Request, request any) (any, error) {
		if !changing(r, operation) {
			return next(ctx, w, r, request)
		}
		c := Change{Who: peer(ctx), Action: operation, What: r.Method + " " + r.URL.Path}
		asked(&c, request)
		answer, err := next(context.WithValue(ctx, changeKey{}, &c), w, r, request)
		if _, same := answer.(gen.PutEndpoint200JSONResponse); same && err == nil {
			return answer, err // nothing changed: the endpoint existed already
		}
		if c.Err = err; err == nil {
			done(&c, request, answer)
		}
		t.Tell(c)
		return answer, err
	}
}

type changeKey struct{}

// kept gives the trail a change of policies although the operation fails: the change is
// stored, but not in force everywhere.
func kept(ctx context.Context, p PolicyChange) {
	if c, ok := ctx.Value(changeKey{}).(*Change); ok && p.Revision != 0 {
		c.policies(changeModel(p))
	}
}

// asked describes the change that a request asks for.
func asked(c *Change, request any) {
	switch q := request.(type) {
	case gen.PutPolicyRequestObject:
		c.Action, c.What = "policy apply", "the objects of "+orUnknown(value(q.Params.File))
	case gen.DeletePolicyRequestObject:
		c.Action, c.What = "policy delete", refName(gen.PolicyRef{Kind: q.Kind, Namespace: namespace(q.Namespace), Name: q.Name})
	case gen.PatchEndpointRequestObject:
		c.Action, c.What = "endpoint settings", fmt.Sprintf("endpoint %s: %s", q.ID, settingsText(q.Body))
	case gen.PutEndpointRequestObject:
		c.Action, c.What = "endpoint create", "endpoint "+q.ID
	case gen.DeleteEndpointRequestObject:
		c.Action, c.What = "endpoint delete", "endpoint "+q.ID
	case gen.DeleteEndpointsRequestObject:
		c.Action, c.What = "endpoint delete", strings.TrimSpace("container "+q.Params.ContainerID+" "+value(q.Params.Interface))
	case gen.DeleteFQDNRequestObject:
		c.Action, c.What = "fqdn clean", q.Params.Match
	case gen.AcceptSourceRequestObject:
		c.Action, c.What = "source accept", q.Params.Path
	case gen.RotateKeysRequestObject:
		c.Action, c.What = "encryption rotate", "the keys of all nodes"
	case gen.PatchConfigRequestObject:
		c.Action, c.What = "config set", settingsText(q.Body)
	case gen.PatchLogRequestObject:
		c.Action, c.What = "log level", q.Params.Levels
	case gen.PostIPAMRequestObject:
		c.Action, c.What = "address lease", "for "+q.Body.Owner
	case gen.DeleteIPAMRequestObject:
		c.Action, c.What = "address release", q.IP
	}
}

// done adds details that only the answer has.
func done(c *Change, request, answer any) {
	switch a := answer.(type) {
	case gen.PutPolicy200JSONResponse:
		c.policies(gen.PolicyChange(a))
	case gen.DeletePolicy200JSONResponse:
		c.policies(gen.PolicyChange(a))
	case gen.PatchEndpoint200JSONResponse:
		settings := settingsText(request.(gen.PatchEndpointRequestObject).Body)
		c.What, c.Revision = endpointName(gen.Endpoint(a))+": "+settings, a.Policy.Revision
	case gen.PutEndpoint201JSONResponse:
		c.What, c.Revision = strings.TrimSpace(fmt.Sprintf("%s %s %s", endpointName(gen.Endpoint(a)), a.Addressing.Ipv4, a.Addressing.Ipv6)), a.Policy.Revision
	case gen.DeleteEndpoint200JSONResponse:
		c.deleted(gen.DeleteResult(a))
	case gen.DeleteEndpoints200JSONResponse:
		c.deleted(gen.DeleteResult(a))
	case gen.PostIPAM201JSONResponse:
		c.What = strings.TrimSpace(strings.Join([]string{a.Ipv4, a.Ipv6}, " ")) + " " + c.What
	}
}

func (c *Change) policies(p gen.PolicyChange) {
	names := make([]string, len(p.Policies))
	for i, r := range p.Policies {
		names[i] = refName(r)
	}
	c.Revision = p.Revision
	if len(names) > 0 {
		c.What = Names(names)
	}
}

func (c *Change) deleted(r gen.DeleteResult) {
	c.What += ": " + spell.Count(r.Deleted, "endpoint")
	if len(r.Texts) > 0 {
		c.Err = fmt.Errorf("not removed completely: %s", Names(r.Texts))
	}
}

func refName(r gen.PolicyRef) string {
	return r.Kind + " " + strings.TrimPrefix(r.Namespace+"/"+r.Name, "/")
}

func endpointName(e gen.Endpoint) string {
	if e.Pod.Name == "" {
		return fmt.Sprintf("endpoint %d", e.ID)
	}
	return fmt.Sprintf("endpoint %d (%s/%s)", e.ID, e.Pod.Namespace, e.Pod.Name)
}

// settingsText lists the requested settings under their names in the API: "audit on,
// enforcement never".
func settingsText(s any) string {
	asked := map[string]any{}
	if text, err := json.Marshal(s); err != nil || json.Unmarshal(text, &asked) != nil {
		return ""
	}
	var out []string
	for _, name := range slices.Sorted(maps.Keys(asked)) {
		word := fmt.Sprint(asked[name])
		if on, is := asked[name].(bool); is {
			word = map[bool]string{true: "on", false: "off"}[on]
		}
		out = append(out, name+" "+word)
	}
	return strings.Join(out, ", ")
}
