package testutils

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// OwnNetns is the network namespace of the process that opens this path.
const OwnNetns = "/proc/self/ns/net"

// LockedTable makes a table of nftables that no other program can change, as firewalld does. It ends with the test.
// The returned function gives its owner a further command.
func LockedTable(t *testing.T, netns, name, chains string) (command func(string)) {
	nft := func(arg string) *exec.Cmd {
		return exec.CommandContext(t.Context(), "nsenter", "--net="+netns, "nft", arg)
	}
	owner := nft("--interactive")
	input, err := owner.StdinPipe()
	require.NoError(t, err)
	require.NoError(t, owner.Start())
	t.Cleanup(func() { _ = owner.Wait() }) // the context has killed it

	command = func(text string) {
		_, err := fmt.Fprintln(input, strings.Join(strings.Fields(text), " "))
		require.NoError(t, err)
	}
	command(fmt.Sprintf("table %s { flags owner; %s; }", name, chains))

	// A goroutine of require.Eventually would run in another namespace.
	for range 500 {
		if nft("list table "+name).Run() == nil {
			return command
		}
		time.Sleep(20 * time.Millisecond)
	}
	t.Fatal("nft has not made the table")
	return nil
}
