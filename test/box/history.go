package box

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/history"
)

// History returns the agent's record with its open connections, and a line for each row of TCP or UDP.
func (b *Box) History(t testing.TB) (record *history.Record, lines []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	agent := transport.NewClient(transport.Target{Address: "unix://" + filepath.Join(filepath.Dir(b.Socket()), "hubble.sock")})
	defer agent.Close()
	record, err := agent.History(ctx, &flowv1.GetHistoryRequest{Open: true})
	if err != nil {
		t.Fatal(err)
	}

	name := func(e *history.End, pod string) string {
		reserved, _, _ := strings.Cut(strings.TrimPrefix(strings.Join(e.Labels, "-"), "reserved:"), "-")
		return cmp.Or(pod, reserved)
	}
	for _, r := range record.Rows() {
		from, to := name(r.From, r.Example.FromPod), name(r.To, r.Example.ToPod)
		line := fmt.Sprintf("%s > %s:%d %s %s", from, to, r.Port, r.Event().Direction, r.Outcome)
		for i, set := range []bool{r.From.Forwarded, r.ViaService, r.Open} {
			if set {
				line += []string{" forwarded", " service", " open"}[i]
			}
		}
		if r.Protocol.HasPorts() {
			lines = append(lines, line)
		}
	}
	return record, lines
}
