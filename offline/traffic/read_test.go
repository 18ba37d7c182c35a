package traffic

import (
	"fmt"
	"io"
	"net/netip"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/unicode"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/weirnet/weir/api/hubble/observer"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/wire"
	"github.com/weirnet/weir/pkg/types"
)

// read describes the events, the warnings and the error of a text.
func read(text string) string {
	var got []string
	warnings, err := ReadEvents("f", strings.NewReader(text), func(e *gen.Event, line int) {
		r := e.L7
		words := fmt.Sprintln(line, e.Type, e.Destination.Port, e.Reason, r.Method, r.Host, r.Path, r.Query, strings.Join(r.Addresses, ","), r.ServerName)
		got = append(got, strings.Join(strings.Fields(words), " "))
	})
	if err != nil {
		return err.Error()
	}
	return strings.Join(append(got, warnings...), "; ")
}

func packet(verdict string, from, to int, flag, more string) string {
	return fmt.Sprintf(`{"flow":{"verdict":%q,"new_field":1,"l4":{"TCP":{"source_port":%d,"destination_port":%d,"flags":{%q:true}}},%s}}`+"\n", verdict, from, to, flag, more)
}

func TestThePacketsOfHubbleBecomeConnections(t *testing.T) {
	const trace, request, reply = `"event_type":{"type":4}`, `"is_reply":false`, `"is_reply":true`
	out := func(flag, more string) string { return packet("FORWARDED", 4000, 80, flag, more) }
	back := func(more string) string { return packet("FORWARDED", 80, 4000, "ACK", more) }
	dropped := func(more string) string { return packet("DROPPED", 4000, 80, "SYN", more) }
	for name, c := range map[string][2]string{
		"a connection counts once":   {out("SYN", `"event_type":{"type":5}`) + out("SYN", trace) + back(reply) + out("ACK", request), "1 verdict 80"},
		"its ports are used again":   {out("SYN", trace) + out("SYN", `"time":"2026-01-01T00:00:00Z"`), "1 verdict 80; 2 verdict 80"},
		"it began earlier":           {back(`"reply":true`) + out("ACK", request), "2 verdict 80"},
		"a packet may be a reply":    {back(trace), "f: left out 1 flow without is_reply, for which it is not known who opened the connection"},
		"a packet is not judged yet": {out("SYN", `"trace_observation_point":"FROM_ENDPOINT"`) + packet("TRACED", 0, 80, "SYN", request), ""},
		"a denial has two records":   {dropped(`"drop_reason_desc":"POLICY_DENY"`) + dropped(`"event_type":{"type":1,"sub_type":181}`), "1 drop 80 policy-deny"},
		"another drop":               {dropped(`"drop_reason":151,"drop_reason_desc":"STALE_OR_UNROUTABLE_IP"`), "1 drop 80 Hubble's reason 151"},
		"HTTP":                       {out("ACK", `"l7":{"http":{"method":"GET","url":"http://h:80/a%2Fb?c"}}`) + back(`"l7":{"type":"RESPONSE","http":{}}`), "1 l7 80 GET h:80 /a%2Fb?c"},
		"a DNS answer":               {back(reply + `,"l7":{"type":"RESPONSE","dns":{"query":"a.test.","ips":["192.0.2.1"]}}`), "1 l7 80 a.test 192.0.2.1"},
		"a ClientHello":              {out("ACK", `"l7":{},"Summary":"TLS a.test (ECH): why"`), "1 l7 80 a.test"},
		"a flow without a response":  {`{"verdict":"AUDIT","l4":{"UDP":{"destination_port":53}}}`, "1 audit 53 policy-default-deny"},
		"notices":                    {`{"node_status":{}}` + "\n" + `{"lost_events":{"num_events_lost":"3"}}`, "2 lost 0"},
	} {
		require.Equal(t, c[1], read(c[0]), name)
	}
}

func TestAPodThatHubbleCallsWorldKeepsItsLabels(t *testing.T) {
	to := func(from int, label string) string {
		return packet("FORWARDED", from, 80, "SYN", `"destination":{"namespace":"t","pod_name":"db","labels":["`+label+`"]}`)
	}
	var got []string
	text := to(1, "reserved:world") + to(2, "k8s:app=db") + to(3, "reserved:world")
	warnings, err := ReadEvents("f", strings.NewReader(text), func(e *gen.Event, _ int) { got = append(got, e.Destination.Labels[0]) })
	require.NoError(t, err)
	require.Equal(t, []string{"k8s:app=db", "k8s:app=db"}, got)
	require.Equal(t, []string{"f: left out 1 flow of pods whose labels were not recorded"}, warnings)
}

const event = `{"type":"drop"}`

func TestFilesOfOtherToolsAreRead(t *testing.T) {
	lines := "\r\n" + event + "\r\n\r\n" + event
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(lines)
	require.NoError(t, err)
	for _, text := range []string{lines, "\ufeff" + lines, wide, "[\n{\n" + event[1:] + ",\n" + event + "\n]\n"} {
		require.Equal(t, "2 drop 0; 4 drop 0", read(text), "%q", text)
	}
	require.True(t, strings.HasSuffix(read(strings.Repeat(event+"\n", 9000)), "; 9000 drop 0"))
}

func TestAWrongRecordHasItsLineAndField(t *testing.T) {
	for text, want := range map[string]string{
		`{"type":"drop","source":{"port":"80"}}`:       `the field "source.port" must be a whole number without quotes, from 0 to 65535`,
		`{"type":"drop","time":"2026-01-02 03:04:05"}`: `the field "time" must be a time such as`,
		`{"type":"drop","verdict":"DENY"}`:             `the field "verdict" must be allow or deny`,
		`{"flow":{"time":"yesterday"}}`:                `"flow.time" .* must be a time such as`,
		`{"flow":{"source":{"identity":"web"}}}`:       `"flow.source.identity"`,
		`{"flow":{"source":{"labels":"app=web"}}}`:     `"flow.source.labels"`,
		`{"flow":{"verdict":"fine","l4":{}}}`:          `the field "verdict"`,
		`{"kind":"Pod"}`:                               `neither the field "type" nor "flow"`,
		"Jan 2 shop/web -> shop/db":                    "not a JSON event",
		`{"type":` + "\n" + event + "\n" + event:       "not a JSON event",
		`{"type":"dr`:                                  "the last line is unfinished",
		`{"type":"` + strings.Repeat("x", 4*maxRecord): "more than 1048576 bytes",
	} {
		require.Regexp(t, "f:2: .*"+want, read(event+"\n"+text))
	}
	_, err := ReadEvents("f", io.MultiReader(strings.NewReader(event+"\n{"), iotest.ErrReader(io.ErrUnexpectedEOF)), func(*gen.Event, int) {})
	require.ErrorIs(t, err, io.ErrUnexpectedEOF, "an archive that was cut")
}

// Hubble's format has no field for a ClientHello, so its words in the summary are a part of what Weir exports.
func TestAClientHelloSurvivesHubblesFormat(t *testing.T) {
	all, err := wire.Select(&observerpb.GetFlowsRequest{})
	require.NoError(t, err)

	for _, hello := range []flow.TLS{{ServerName: "a.test"}, {ServerName: "a.test", ECH: true}, {}} {
		for _, reason := range []string{"", "no rule: none at all"} {
			response := all.Response(flow.Flow{
				Origin:      &flow.Origin{},
				Type:        flow.Request,
				Protocol:    types.ProtoTCP,
				Source:      flow.Peer{Addr: netip.MustParseAddr("192.0.2.1"), Port: 4000, End: &flow.End{}},
				Destination: flow.Peer{Addr: netip.MustParseAddr("192.0.2.2"), Port: 443, End: &flow.End{}},
				L7:          &flow.L7{TLS: &hello, Reason: reason},
			})
			line := protojson.MarshalOptions{}.Format(response)

			var got []gen.FlowRequest
			_, err := ReadEvents("f", strings.NewReader(line), func(e *gen.Event, _ int) { got = append(got, e.L7) })
			require.NoError(t, err)
			require.Equal(t, []gen.FlowRequest{{Protocol: "TLS", ServerName: hello.ServerName, Ech: hello.ECH}}, got, line)
		}
	}
}
