package upkeep

import (
	"fmt"
	"strings"
	"time"

	"github.com/weirnet/weir/pkg/health"
)

// Object is a kind of thing that can drift. It labels counters and warnings.
type Object string

// The objects; DESIGN.md has their table.
const (
	Address      Object = "address"
	CNIConfig    Object = "cni-config"
	EndpointConf Object = "endpoint-config"
	EndpointMap  Object = "endpoint-map"
	FilterRules  Object = "filter-rules"
	IPCache      Object = "ipcache"
	Link         Object = "link"
	Pin          Object = "pin"
	Policy       Object = "policy"
	Program      Object = "program"
	ProgramArray Object = "program-array"
	ProxyLink    Object = "proxy-link"
	Route        Object = "route"
	Service      Object = "service"
	SocketHook   Object = "socket-hook"
	Sysctl       Object = "sysctl"
)

// Objects lists all objects.
func Objects() []Object {
	return []Object{Address, CNIConfig, EndpointConf, EndpointMap, FilterRules, IPCache, Link, Pin, Policy, Program, ProgramArray, ProxyLink, Route, Service, SocketHook, Sysctl}
}

// Change is a change by another program that was reverted.
type Change struct {
	Object Object
	Text   string // one sentence without a full stop
}

// Note adds a Change.
func (r *Result) Note(o Object, format string, args ...any) {
	r.Changed = append(r.Changed, Change{o, fmt.Sprintf(format, args...)})
}

// Report counts and logs a change, and shows it in the status. A module calls it if its own
// worker makes the repair; a step uses its Result. suspects are processes that may have made the change.
func (k *Keeper) Report(c Change, suspects ...string) {
	k.notes.Lock()
	defer k.notes.Unlock()
	k.repairs[c.Object]++
	n, who := k.repairs[c.Object], "not known"
	if len(suspects) > 0 {
		who = strings.Join(suspects, ", ")
	}
	k.log.Warn("Another program changed the node; the change was reverted", "object", c.Object, "what", c.Text, "times", n, "suspects", who)
	text := c.Text + "; the agent has corrected this"
	if n > 1 {
		text += fmt.Sprintf(" at %s (%d repairs of this kind)", time.Now().UTC().Format(time.RFC3339), n)
	}
	k.warnings.Set(health.Warning{Code: codePutBack, Subject: string(c.Object), Text: text,
		Next: "find the program that does this; the agent's log may name it; the warning ends when the agent restarts"})
}

// Repairs counts the changes that were reverted so far, for every object.
func (k *Keeper) Repairs() map[string]uint64 {
	k.notes.Lock()
	defer k.notes.Unlock()
	counts := map[string]uint64{}
	for _, o := range Objects() {
		counts[string(o)] = k.repairs[o]
	}
	return counts
}
