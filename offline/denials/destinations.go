package denials

import (
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/policy/learning"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/util/spell"
)

// destination is a value of --to.
type destination struct {
	text     string
	workload workload // zero: the server is no pod, and has the name
	name     string
	port     string // as Row.Ports prints it; empty: all ports and requests

	calls map[string]bool // of a key: the connections that have it, by their names
}

// findDestination reads the key of a call, or DESTINATION[:PORT[/PROTOCOL]].
func (p *planner) findDestination(known directory, text string) (d destination, err error) {
	d.text = text
	if history.IsKey(text) {
		d.calls = map[string]bool{}
		for _, r := range p.Record.Rows() {
			if r.Outcome != history.Allowed && p.Record.Means(text, r.CallKey()) {
				d.calls[r.Connection()] = true
			}
		}
		return d, nil
	}

	d.name = text
	if host, portText, err := net.SplitHostPort(text); err == nil {
		port, err := target.ParsePort(portText)
		if err != nil || port.Number == 0 {
			return d, fmt.Errorf("%q has no valid port; write DESTINATION:80 or DESTINATION:53/UDP", text)
		}
		d.name = host
		d.port = fmt.Sprintf("%d/%s", port.Number, port.Proto)
	}

	// A name without a slash may also be that of an outside host or of a node.
	w, err := known.find(d.name)
	if err == nil {
		d.workload = w
	} else if strings.Contains(d.name, "/") {
		return d, err
	}
	return d, nil
}

func (d destination) matches(r *history.Row) bool {
	if d.calls != nil {
		return d.calls[r.Connection()]
	}
	if d.port != "" && (r.Ports() != d.port || r.Request.Protocol != "") {
		return false
	}
	if server := r.Server(); server != (workload{}) {
		return server == d.workload
	}
	return r.Destination() == d.name
}

// toDestinations divides connections into those that --to selects and the others. Without that flag, it selects all.
func (p *planner) toDestinations(all []*traffic.Connection) (selected, others []*traffic.Connection) {
	if len(p.destinations) == 0 {
		return all, nil
	}

	for _, c := range all {
		// With --from, the command is about those callers, and not about the calls between the workload's own pods.
		isOwn := c.Client() == p.workload && c.Server() == p.workload && len(p.From) > 0 && !p.isNamedCaller(&c.Row)

		if !isOwn && slices.ContainsFunc(p.destinations, func(d destination) bool { return d.matches(&c.Row) }) {
			selected = append(selected, c)
		} else {
			others = append(others, c)
		}
	}

	for _, d := range p.destinations {
		if !slices.ContainsFunc(selected, func(c *traffic.Connection) bool { return d.matches(&c.Row) }) {
			p.warn("--to %s matches no recent denial of %s", d.text, p.name(p.workload))
		}
	}
	return selected, others
}

// warnOfBorder names an allowed call that leaves the workload's namespace, unless the user has chosen it.
func (p *planner) warnOfBorder(d denial) {
	isChosen := len(p.destinations) > 0 || d.Client() != p.workload
	isLookup := d.Request.Protocol == "DNS" // the client reaches that name server already
	if isChosen || isLookup || p.isLearning || p.configured != nil {
		return
	}

	var where string
	switch namespace := d.To.Namespace(); {
	case mesh.PeerOf(d.Example.ToPod) != "":
		where = "another cluster"
	case namespace != "" && namespace != p.workload.Namespace:
		where = "another namespace"
	case namespace == "" && learning.IsUnopened(d.Example.ToAddr):
		where = "a link-local address, where clouds serve credentials"
	case slices.ContainsFunc(history.NodeEntities, d.To.Is):
		where = "a node"
	default:
		return
	}
	p.plan.add(&p.plan.Warnings, acrossBorder, fmt.Sprintf("%s (to %s)", d, where),
		"the rules allow %s, a call to %s; to allow only some calls, name them with --to", d, where)
}

// noteUnselected names the calls that stay denied because --to has not selected them.
func (p *planner) noteUnselected(calls []denial) {
	if len(calls) == 0 || len(p.destinations) == 0 {
		return
	}

	var names []string
	for _, d := range calls {
		name := d.CallName()
		if name == d.CallKey() {
			name += " (" + d.String() + ")"
		}
		names = append(names, name)
	}
	p.note("other calls stay denied, unless you name them with --to: %s", spell.FirstFew(sortedOnce(names), 5))
}
