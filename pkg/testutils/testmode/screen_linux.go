package testmode

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// overwritten matches the text of a line up to its last carriage return, such as an erased progress line.
var overwritten = regexp.MustCompile(`(?m)^.*\r`)

// Screen calls write with a terminal of the given width, and returns the text that stays on it.
func Screen(t testing.TB, columns uint16, write func(terminal *os.File)) string {
	t.Helper()
	reader, terminal := open(t, columns)

	printed := make(chan []byte, 1)
	go func() {
		text, _ := io.ReadAll(reader) // Linux ends a terminal's output with EIO
		printed <- text
	}()

	func() {
		defer func() { require.NoError(t, terminal.Close()) }()
		write(terminal)
	}()
	return overwritten.ReplaceAllString(strings.ReplaceAll(string(<-printed), "\r\n", "\n"), "")
}

// open returns the two ends of a new pseudo-terminal.
func open(t testing.TB, columns uint16) (reader, terminal *os.File) {
	t.Helper()
	reader, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, reader.Close()) })

	fd := int(reader.Fd())
	require.NoError(t, unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0))
	require.NoError(t, unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Row: 50, Col: columns}))
	number, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	require.NoError(t, err)

	terminal, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	require.NoError(t, err)
	return reader, terminal
}
