package cmd

import (
	"log/slog"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/pkg/sharing/kvstore"
)

// newCollect returns the command for agents with identity-store=etcd. It needs no API server, and
// no leader, because one transaction decides each removal.
func newCollect() *cobra.Command {
	var access kvstore.Access
	c := &cobra.Command{Use: "collect-etcd", Short: "keep removing the identity numbers in etcd that no node uses", Args: cobra.NoArgs}
	c.Flags().StringSliceVar(&access.Endpoints, "etcd-endpoints", nil, "URLs of etcd, as for the agents")
	c.Flags().StringVar(&access.Certificates, "etcd-certificates", "", "folder with ca.crt, tls.crt and tls.key for etcd")
	c.Flags().StringVar(&access.Cluster, "cluster-name", "default", "the agents' cluster-name")
	after := c.Flags().Duration("after", 15*time.Minute, "how long a number must have been unused")
	c.RunE = func(c *cobra.Command, _ []string) error {
		collector, err := kvstore.NewCollector(access, *after)
		if err != nil {
			return err
		}
		defer collector.Close()
		collector.Run(c.Context(), slog.New(slog.NewTextHandler(c.ErrOrStderr(), nil)))
		return nil
	}
	return c
}
