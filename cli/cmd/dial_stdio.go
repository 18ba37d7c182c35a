package cmd

import (
	"context"
	"fmt"
	"io"
	"net"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/pkg/api/client"
)

// dialStdio runs in an agent's pod, for a weir on another machine.
func (a *app) dialStdio() *cobra.Command {
	return &cobra.Command{
		Use:       kubeclient.DialCommand + " rest|flows",
		Short:     "join the standard input and output to a socket of the agent",
		Hidden:    true,
		Args:      cobra.MatchAll(exactArgs(1), cobra.OnlyValidArgs),
		ValidArgs: []string{kubeclient.RESTSocket, kubeclient.FlowsSocket},
		RunE: func(c *cobra.Command, args []string) error {
			path := a.socket
			if args[0] == kubeclient.FlowsSocket {
				path = flowsSocket(a.socket)
			}

			ctx, cancel := context.WithCancel(c.Context())
			defer cancel()
			conn, err := (&net.Dialer{Timeout: client.DefaultTimeout}).DialContext(ctx, "unix", path)
			if err != nil {
				return fmt.Errorf("the agent does not answer: %w; see the log of its pod", err)
			}
			context.AfterFunc(ctx, func() { _ = conn.Close() })

			go func() {
				_, _ = io.Copy(conn, c.InOrStdin())
				cancel() // the caller has gone, and no runtime would end this process
			}()
			if _, err = io.WriteString(a.out, kubeclient.Greeting); err == nil {
				_, err = io.Copy(a.out, conn)
			}

			if ctx.Err() != nil {
				return nil
			}
			return err
		},
	}
}

// flowsSocket returns the gRPC socket of the agent with this REST socket.
func flowsSocket(socket string) string { return filepath.Join(filepath.Dir(socket), "hubble.sock") }
