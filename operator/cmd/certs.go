package cmd

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/operator/certs"
)

func newCerts() *cobra.Command {
	c := &cobra.Command{
		Use: "certs --authority FOLDER OUT", Short: "make or renew the certificate of an agent, a relay or a client of flows",
		Long: `Write ca.crt, tls.crt and tls.key to the folder OUT, for hubble-tls-dir or --tls-dir. No cluster is needed.
The certificate lasts a year. Repeat the command regularly: it renews the certificate when a third of
its life is left, and otherwise changes nothing.`,
		Args: cobra.ExactArgs(1),
	}
	authority := c.Flags().String("authority", "", "folder with ca.crt and ca.key, which are made if they are missing; keep it off the nodes")
	names := c.Flags().StringSlice("name", []string{certs.AgentName}, "DNS names or IP addresses in the certificate")
	c.RunE = func(c *cobra.Command, args []string) error {
		if *authority == "" || args[0] == "" {
			return errors.New("give two folders, as in: weir-operator certs --authority ca node1")
		}
		written, err := certs.SyncFolder(*authority, args[0], *names, time.Now())
		for _, path := range written {
			fmt.Fprintln(c.OutOrStdout(), "wrote", path)
		}
		if err == nil && len(written) == 0 {
			fmt.Fprintln(c.OutOrStdout(), args[0], "is up to date")
		}
		return err
	}
	return c
}
