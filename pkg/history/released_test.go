package history

import (
	"bytes"
	"encoding/json"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestAReleasedSavedHistoryOpensWhole(t *testing.T) {
	const name = "history/saved.jsonl"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) { requireReadWhole(t, f.Original(name)) })
}

func TestReleasedLogBodiesOpenWhole(t *testing.T) {
	const name = "history/otlp-bodies.jsonl"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		for body := range bytes.Lines(f.Original(name)) {
			require.True(t, IsDump(body))
			record, err := ReadDump(bytes.NewReader(body))
			require.NoError(t, err)

			written, err := record.Rows()[0].LogBody()
			require.NoError(t, err)
			formats.RequireWhole(t, body, json.RawMessage(written))
		}
	})
}

func TestTheCoverageAndReviewsOfReleasedAnswersOpenWhole(t *testing.T) {
	for _, sample := range []string{"from-copy", "left", "notes", "preceded", "reviewed"} {
		name := "cluster/history/" + sample + ".jsonl"
		formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) { requireReadWhole(t, f.Original(name)) })
	}
}

func TestReleasedCallsThatOnlyTheEmergencySwitchAllowedStayDenied(t *testing.T) {
	const name = "policies/history/switched.jsonl"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		requireReadWhole(t, f.Original(name))

		record, err := Read(bytes.NewReader(f.Original(name)))
		require.NoError(t, err)
		require.True(t, slices.ContainsFunc(record.Rows(), (*Row).BySwitch))
	})
}

// An administrator runs the command of an Event with the CLI of any release.
func TestTheKeysInReleasedEventsStillNameTheirCalls(t *testing.T) {
	const name = "policies/history/denied.jsonl"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		requireReadWhole(t, f.Original(name))

		record, err := Read(bytes.NewReader(f.Original(name)))
		require.NoError(t, err)
		rows := record.Rows()
		denied := rows[slices.IndexFunc(rows, func(r *Row) bool { return r.Outcome == Denied })]

		seal := record.Nodes[0].Secret.Seal // before 0.8.0 there was no secret, which seals nothing
		events := string(f.Original("policies/events.json"))
		require.Contains(t, events, denied.AllowCommand("--live", seal(denied.CallKey())))
		require.Contains(t, events, denied.AdmitCommand("--live", seal(denied.CallerKey()), denied.CallName()))
	})
}

func requireReadWhole(t *testing.T, original []byte) {
	require.True(t, IsFile(original))
	record, err := Read(bytes.NewReader(original))
	require.NoError(t, err)

	var written bytes.Buffer
	require.NoError(t, record.Write(&written))
	formats.RequireWhole(t, formats.Lines(original), formats.Lines(written.Bytes()))
}
