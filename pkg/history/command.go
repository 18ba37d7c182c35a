package history

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/util/spell"
)

// keyPrefix begins each CallKey and CallerKey.
const keyPrefix = "call-"

var keyForm = regexp.MustCompile(`^` + keyPrefix + `[0-9a-f]{12}$`)

// CallKey identifies a call among those of its client, and shows nothing of the server.
func (r *Row) CallKey() string {
	sum := sha256.Sum256(fmt.Append(nil, r.To.Labels, r.Server(), r.To.Names, r.To.Prefix, r.Ports(), " ", r.RequestText()))
	return fmt.Sprintf("%s%x", keyPrefix, sum[:6])
}

// CallerKey identifies a client among those of its server, and shows nothing of it. --from takes it.
func (r *Row) CallerKey() string {
	sum := sha256.Sum256(fmt.Append(nil, r.From.Labels, r.From.Workload, r.Server()))
	return fmt.Sprintf("%s%x", keyPrefix, sum[:6])
}

// Secret is a random text of one node, which tenants cannot read.
type Secret string

// Seal returns the form of a key that an Event shows, against which no guess can be checked. Other names stay as they are.
func (s Secret) Seal(name string) string {
	if s == "" || !IsKey(name) {
		return name
	}
	mac := hmac.New(sha256.New, []byte(s))
	mac.Write([]byte(name))
	return fmt.Sprintf("%s%x", keyPrefix, mac.Sum(nil)[:6])
}

// IsKey reports whether a value of --to or --from is a key, sealed or not.
func IsKey(text string) bool { return keyForm.MatchString(text) }

// Means reports whether a text is a key, as a list or as the Event of any node shows it.
func (r *Record) Means(text, key string) bool {
	return text == key || slices.ContainsFunc(r.Nodes, func(n Coverage) bool { return n.Secret.Seal(key) == text })
}

// Destination returns the server of a row as --to takes it.
func (r *Row) Destination() string {
	if w := r.Server(); w != (Workload{}) {
		return w.String()
	}
	_, name := r.Names()
	return name
}

// CallName returns the value of --to that selects only the call of a row: DESTINATION:PORT/PROTOCOL, or else its key.
func (r *Row) CallName() string {
	destination := r.Destination()
	if r.Request.Protocol != "" || !r.Protocol.HasPorts() || r.Widened() || !plainWord.MatchString(destination) {
		return r.CallKey()
	}
	return destination + ":" + r.Ports()
}

// AllowCommand returns the command that writes the rules for some denied calls of the row's client, and for no other.
// It returns "" if no end is a pod of this cluster. source is the flag that makes it read the same history, such as --live.
// calls are results of CallName or CallKey; without any, the command takes all calls of the client.
func (r *Row) AllowCommand(source string, calls ...string) string {
	switch {
	case r.From.Namespace() != "" && mesh.PeerOf(r.Example.FromPod) == "":
		return suggestCommand(source, shellWord(r.Client().String()), calls)
	case r.To.Namespace() == "":
		return ""
	case r.From.Prefix.IsSingleIP():
		return r.AdmitCommand(source, r.From.Prefix.Addr().String(), calls...)
	}
	return r.AdmitCommand(source, shellWord(r.Caller()), calls...)
}

// AdmitCommand is AllowCommand from the view of the server, which must be a pod. caller is the value of --from, as a word of the shell.
func (r *Row) AdmitCommand(source, caller string, calls ...string) string {
	return suggestCommand(source, shellWord(r.Server().String())+" --from "+caller, calls)
}

func suggestCommand(source, subject string, calls []string) string {
	command := "weir policy suggest " + source + " --denied --for " + subject
	if len(calls) > 0 {
		command += " --to " + strings.Join(slices.Compact(slices.Sorted(slices.Values(calls))), ",")
	}
	return command
}

var plainWord = regexp.MustCompile(`^[\w./@-]+$`)

// shellWord quotes a name if necessary. The author of a pod can give its owner any name, and an administrator copies the command.
func shellWord(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(spell.Printable(text), "'", `'\''`) + "'"
}
