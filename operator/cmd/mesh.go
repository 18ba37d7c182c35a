package cmd

import (
	"context"
	"sync"

	"github.com/weirnet/weir/operator/mesh/importer"
	"github.com/weirnet/weir/operator/mesh/services"
	"github.com/weirnet/weir/pkg/k8s"
)

// importPeers runs the importer of the cluster mesh until ctx ends.
func (o *operator) importPeers(ctx context.Context, client *k8s.Client) {
	importer.Run(ctx, importer.Config{
		Client:    client,
		Namespace: o.certificates.Namespace,
		Log:       o.log,
		Services: func(ctx context.Context, group *sync.WaitGroup) importer.Services {
			return services.New(ctx, group, client, o.log)
		},
	})
}
