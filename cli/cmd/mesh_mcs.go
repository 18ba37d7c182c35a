package cmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/cli/mesh"
)

func (a *app) meshMCS() *cobra.Command {
	var namespace string
	c := &cobra.Command{
		Use:   "mcs",
		Short: "print the CRDs and rights for ServiceExport and ServiceImport",
		Args:  exactArgs(0),
		Long: "The output is the YAML that turns on the Multi-Cluster Services API. Apply it in each cluster of the mesh, " +
			"and let CoreDNS serve clusterset.local. See https://weirnet.github.io/weir/mesh/#turn-it-on",
		Example: "  weir mesh mcs",
		RunE: func(*cobra.Command, []string) error {
			objects, err := mesh.MCSObjects(namespace)
			if err != nil {
				return fmt.Errorf("--agent-namespace: %w", err)
			}

			return a.show(objects, func() error {
				text, err := mesh.YAML(objects...)
				if err == nil {
					_, err = fmt.Fprint(a.out, text)
				}
				return err
			})
		},
	}
	c.Flags().StringVar(&namespace, "agent-namespace", kubeclient.DefaultNamespace, "namespace of Weir")
	return c
}
