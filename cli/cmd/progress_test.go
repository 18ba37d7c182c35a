package cmd

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTheProgressLineAppearsAfterTwoSecondsAndYieldsToOutput(t *testing.T) {
	var screen bytes.Buffer
	var p progress
	start := time.Now()
	p.start(&screen, "weir", start)
	p.step("reading")
	require.True(t, p.draw(start.Add(1999*time.Millisecond)))
	require.Empty(t, screen.String())

	p.draw(start.Add(2500 * time.Millisecond))
	fmt.Fprint(erasing{&p, &screen}, "half a line")
	p.draw(start.Add(time.Hour))
	require.Equal(t, "\rweir: reading (2s)\r"+strings.Repeat(" ", 18)+"\rhalf a line", screen.String())

	screen.Reset()
	fmt.Fprintln(erasing{&p, &screen})
	p.draw(start.Add(time.Hour))
	p.stop()
	require.False(t, p.draw(start.Add(2*time.Hour)))
	require.Equal(t, "\n\rweir: reading (1h0m0s)\r"+strings.Repeat(" ", 22)+"\r", screen.String())
}

func TestCommandsThatFollowEventsHaveNoProgressLine(t *testing.T) {
	root := Root()
	for line, want := range map[string]bool{"policy test": true, "check enforcement": true, "ui": true, "observe": false, "lab exec": false} {
		c, _, err := root.Find(strings.Fields(line))
		require.NoError(t, err)
		require.Equal(t, want, mayTakeLong(c), line)
	}
}
