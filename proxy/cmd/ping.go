package cmd

import (
	"errors"
	"fmt"
	"os"
	"syscall"

	"github.com/weirnet/weir/pkg/proxy/wire"
)

// ping fails if the proxy behind a socket hangs, or cannot be asked. That none listens is no failure,
// because a proxy waits without a socket for the node's first rule.
func ping(socket string) error {
	err := (&proxy{options: options{socket: socket}}).forward(wire.Message{})
	if err != nil && !isAbsent(err) {
		return fmt.Errorf("no answer from the proxy at %s: %w", socket, err)
	}
	return nil
}

// isAbsent reports whether an error of a call says that no proxy has the socket.
func isAbsent(err error) bool {
	return errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED)
}

// hangs reports whether an error of a call says that a proxy has the socket, but does not serve it.
// EAGAIN means that its queue of connections is full.
func hangs(err error) bool {
	return errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, syscall.EAGAIN)
}
