package cmd

import (
	"context"
	"fmt"
	"net/http"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/rest"

	"github.com/weirnet/weir/operator/taints"
	"github.com/weirnet/weir/operator/webhook"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/util/wait"
)

func (o *operator) taintConfig() taints.Config {
	config := taints.Config{Mode: o.taintMode, Namespace: o.certificates.Namespace, Configuration: o.certificates.Configuration}

	// The age of the configuration tells which nodes are new. So the chart makes another one once its values enforce.
	if o.audit && len(o.enforceNamespaces) == 0 {
		config.Configuration += "-labelled"
	}
	return config
}

func (o *operator) taintMode() taints.Mode {
	switch {
	case o.enforcesNothing():
		return taints.Audit
	case o.audit || o.enforce:
		return taints.Enforce
	}
	return taints.OwnNetwork
}

// taintNewNodes adds the webhook for Nodes in chained mode. It makes them wait for their agents while anything is enforced.
func (o *operator) taintNewNodes(mux *http.ServeMux, config *rest.Config) error {
	if !o.taints || o.taintMode() == taints.OwnNetwork {
		return nil
	}
	client, err := k8s.ClientFor(config)
	if err != nil {
		return err
	}

	o.certificates.Mutating = o.taintConfig().Configuration
	mux.HandleFunc("POST /taint", webhook.Tainter(func(ctx context.Context, node []byte) ([]corev1.Taint, error) {
		if o.enforcesNothing() {
			return nil, nil
		}
		return taints.Admit(ctx, client, o.certificates.Namespace, node)
	}))
	return nil
}

// freeNodes removes the startup taints at an uninstall. It tries until end, because a write fails if the Node has just changed.
func freeNodes(ctx context.Context, config *rest.Config, end time.Time) error {
	client, err := k8s.ClientFor(config)
	if err != nil {
		return err
	}
	for {
		err := taints.FreeAll(ctx, client)
		if err == nil {
			return nil
		}
		if time.Now().After(end) || !wait.Sleep(ctx, time.Second) {
			return fmt.Errorf(`remove the startup taints: %w; repeat "helm uninstall"`, err)
		}
	}
}
