package cmd

import (
	"bytes"
	"cmp"
	"fmt"
	"net"
	"strings"
	"time"
	"unicode"

	"github.com/go-json-experiment/json"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

// flowColumns have fixed widths, because the rows of a stream are printed one by one.
const flowColumns = "%-19s  %-7s  %-10s  %-32s  %-32s  %s"

func decodingFlows(emit func(gen.Event) error) func([]byte) error {
	return func(text []byte) error {
		var e gen.Event
		if err := json.Unmarshal(text, &e); err != nil {
			return fmt.Errorf("reading a flow: %w; compare the versions with weir version", err)
		}
		return emit(e)
	}
}

// flowPrinter returns a function that prints a flow, which is valid JSON, in the format of --output.
func (a *app) flowPrinter() func([]byte) error {
	if a.format == "json" {
		emit, _ := a.eventPrinter()
		return func(text []byte) error {
			if bytes.Contains(text, []byte(`\u00`)) { // the agent escapes HTML
				return decodingFlows(emit)(text)
			}
			_, err := fmt.Fprintf(a.out, "%s\n", text)
			return err
		}
	}
	head := ""
	if a.format == "table" {
		head = fmt.Sprintf(flowColumns+"\n", "TIME", "TYPE", "OUTCOME", "SOURCE", "DESTINATION", "DETAILS")
	}
	return decodingFlows(func(e gen.Event) error {
		_, err := fmt.Fprintln(a.out, head+flowLine(e, a.format == "table"))
		head = ""
		return err
	})
}

// flowLine prints a flow for people.
func flowLine(e gen.Event, columns bool) string {
	at := e.Time.Local().Format(time.StampMilli)
	var from, to string
	if e.Proto != "" {
		from, to = flowPeer(e.Source, e.Proto), flowPeer(e.Destination, e.Proto)
	}
	if d := e.Destination; e.Presumed && d.Pod == "" && d.Workload != "" { // the address may be that of another replica
		d.Pod = d.Workload
		to = flowPeer(d, e.Proto)
	}
	switch {
	case columns:
		return printable(fmt.Sprintf(flowColumns, at, e.Type, or(e.Outcome), or(from), or(to), flowDetails(e)))
	case from == "":
		return printable(fmt.Sprintf("%s %-7s %s", at, e.Type, flowDetails(e)))
	}
	return printable(fmt.Sprintf("%s %-7s %s -> %s %s", at, e.Type, from, to, flowDetails(e)))
}

// printable replaces control characters, because pods choose the paths and names in flows.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return unicode.ReplacementChar
		}
		return r
	}, text)
}

func flowPeer(p gen.EventPeer, proto string) string {
	name := cmp.Or(p.Pod, p.IP, "-")
	if p.Port != 0 && !isICMP(proto) {
		name = net.JoinHostPort(name, fmt.Sprint(p.Port))
	}
	switch {
	case p.Service != "":
		return name + " (svc:" + p.Service + ")"
	case p.Pod == "":
		return name + " (" + cmp.Or(strings.Join(p.Names, ","), peerName(p)) + ")"
	}
	return name
}

// lossCauses explains the values of lostAt.
var lossCauses = map[string]string{
	"kernel": "the kernel's ring was full; raise event-buffer",
	"reader": "this reader was too slow; use a filter, or raise flow-buffer",
	"ends":   "too many connections ended at once; raise flow-buffer",
	"proxy":  "the proxy had more requests than it could report",
}

func flowDetails(e gen.Event) string {
	what := e.Proto
	switch r := e.L7; {
	case e.Type == gen.EventLost && e.Endpoint != 0:
		return fmt.Sprintf("%s: endpoint %d exceeded its share of the kernel's ring", spell.Count(int(e.Lost), "event"), e.Endpoint)
	case e.Type == gen.EventLost:
		return spell.Count(int(e.Lost), "event") + ": " + cmp.Or(lossCauses[e.LostAt], e.LostAt)
	case e.Type == gen.EventAgent:
		return changeDetails(e.Agent)
	case e.Type == gen.EventEnd:
		return what + pathDetails(e) + gatewayDetails(e) + " " + endDetails(e.Closed)
	case r.Protocol == "DNS":
		what = fmt.Sprintf("DNS %s %s %s", r.QueryType, r.Query, cmp.Or(strings.Join(r.Addresses, ","), fmt.Sprint("rcode ", r.Rcode)))
	case r.Protocol == "TLS":
		what = "TLS " + (&flow.TLS{ServerName: r.ServerName, ECH: r.Ech}).String()
	case r.Protocol != "":
		what = fmt.Sprintf("%s %s %s%s %d", r.Protocol, r.Method, r.Host, r.Path, r.Status)
	case isICMP(what):
		what += fmt.Sprintf(" type %d code %d", e.IcmpType, e.IcmpCode)
	}
	if e.Reply {
		what += " reply"
	} else if e.Midstream {
		what += " midstream"
	}
	if e.Presumed && e.Destination.Pod == "" {
		what += " presumed backend"
	}
	if e.Upstream {
		what += " behind the proxy"
	}
	says := map[string]string{"forwarded": "allowed", "redirected": "sent to the proxy", "audit": "denied (audit mode)"}[e.Outcome]
	what = fmt.Sprintf("%s%s %s %s", what, pathDetails(e)+gatewayDetails(e), e.Direction, cmp.Or(says, "denied"))
	if e.NeedsLookup {
		what += " after a lookup through the proxy"
	}
	if e.L7.Reason != "" {
		what += " (" + e.L7.Reason + ")"
	}
	if why := cmp.Or(e.Rule.Text, e.Reason); why != "" {
		what += ": " + why
	}
	if e.Rule.Log != "" {
		what += fmt.Sprintf(" log %q", e.Rule.Log)
	}
	return what + expiryDetails(e)
}

func expiryDetails(e gen.Event) string {
	if e.Destination.AnswerExpired.IsZero() {
		return ""
	}
	return "; " + flow.ExpiryText(e.Destination.AnswerExpired)
}

func endDetails(c gen.FlowEnd) string {
	text := fmt.Sprintf("%s, %s, %d bytes", c.How, spell.Count(int(c.Packets), "packet"), c.Bytes)
	if c.How == flow.PushedOut {
		text = "pushed out of the full conntrack table"
	} else if !c.Opened.IsZero() {
		text += ", " + c.Ended.Sub(c.Opened).Round(time.Second).String()
	}
	if c.Egress.Text != "" {
		text += "; egress: " + c.Egress.Text
	}
	if c.Ingress.Text != "" {
		text += "; ingress: " + c.Ingress.Text
	}
	return text
}

func changeDetails(c gen.AgentChange) string {
	switch p := c.Policy; {
	case p.Name != "":
		return fmt.Sprintf("%s %s %s, revision %d", c.Kind, p.Kind, strings.TrimPrefix(p.Namespace+"/"+p.Name, "/"), c.Revision)
	case c.Endpoint.Endpoint != 0:
		return strings.TrimSpace(fmt.Sprintf("%s %d %s %s", c.Kind, c.Endpoint.Endpoint, c.Endpoint.Pod, c.Error))
	}
	return c.Kind
}

// pathDetails is silent about plaintext with other ends than pods, which is the rule.
func pathDetails(e gen.Event) string {
	switch {
	case e.Encryption == "", e.Encryption == types.PathPlain.String() && (e.Source.Pod == "" || e.Destination.Pod == ""):
		return ""
	case e.Encryption == types.PathEncrypted.String():
		return " (encrypted)"
	}
	return " (path " + e.Encryption + ")"
}
