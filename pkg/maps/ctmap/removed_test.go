package ctmap

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAnEntryTellsHowAndWhenItsFlowEnded(t *testing.T) {
	const last = 100
	for _, c := range []struct {
		how string
		now uint32
		f   Flow
	}{
		{"closed", 130, Flow{Protocol: 6, Expires: 110, Packets: 8, Established: true, InitiatorClosing: true, ResponderClosing: true}},
		{"reset", 130, Flow{Protocol: 6, Expires: 110, Packets: 2, Established: true, InitiatorClosing: true, ResponderClosing: true}},
		{"reset", 100, Flow{Protocol: 6, Expires: 110, Packets: 8, Established: true, InitiatorClosing: true}},
		{"purged", 130, Flow{Protocol: 6, Expires: 86500, Packets: 8, Established: true, InitiatorClosing: true}},
		{"expired", 86510, Flow{Protocol: 6, Expires: 86500, Established: true}},
		{"expired", 160, Flow{Protocol: 6, Expires: 160}},
		{"purged", 130, Flow{Protocol: 17, Expires: 160}},
	} {
		how, at := c.f.Ending(c.now, DefaultUDPIdle)
		require.Equal(t, []any{c.how, uint32(last)}, []any{how, at}, "%+v", c.f)
	}
	source, err := os.ReadFile("../../../bpf/lib/flows.h")
	require.NoError(t, err)
	for name, n := range map[string]int{"SYN": timeoutSYN, "ESTABLISHED": timeoutEstablished, "CLOSING": timeoutClosing, "OTHER": timeoutOther} {
		require.Regexp(t, fmt.Sprintf(`#define TIMEOUT_%s %d\s`, name, n), string(source))
	}
	require.Regexp(t, fmt.Sprintf(`udp_idle .* = %d;`, timeoutAnswered), string(source))

	_, at := Flow{Protocol: 17, SeenReply: true, Expires: 3700}.Ending(3700, time.Hour)
	require.EqualValues(t, 100, at)
}
