package cmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"

	"github.com/weirnet/weir/operator/status"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/util/wait"
)

// newUninstall is hidden because only the chart's hook may run it: without chained mode, it would cut all pods off.
func newUninstall() *cobra.Command {
	var kubeconfig, namespace, marker string
	var limit time.Duration
	c := &cobra.Command{
		Use:    "uninstall",
		Short:  "delete the agents, and wait until all nodes are clean",
		Args:   cobra.NoArgs,
		Hidden: true,
		RunE: func(c *cobra.Command, _ []string) error {
			config, err := (&operator{kubeconfig: kubeconfig, metrics: newMetrics(nil)}).connect()
			if err != nil {
				return err
			}
			config.Timeout = timeout
			client, err := dynamic.NewForConfig(config)
			if err != nil {
				return err
			}

			end := time.Now().Add(limit)
			if marker != "" {
				if err := requireNoMarker(c.Context(), client, namespace, marker, end); err != nil {
					return fmt.Errorf("nothing was removed: %w", err)
				}
			}

			defer func() { // also if only some nodes are clean; a failure must not keep Weir installed
				if err := clearStatus(c.Context(), config, client); err != nil {
					c.PrintErrf("policies may still have the condition Enforced: %v; remove it with kubectl edit --subresource=status\n", err)
				}
			}()

			daemonSets := client.Resource(schema.GroupVersionResource{Group: "apps", Version: "v1", Resource: "daemonsets"}).Namespace(namespace)
			for {
				err := cleanNodes(c.Context(), daemonSets)
				if err == nil {
					stopCleanup(c.Context(), daemonSets, min(time.Until(end), 20*time.Second))
					return freeNodes(c.Context(), config, end)
				}
				if time.Now().After(end) || !wait.Sleep(c.Context(), time.Second) {
					err = fmt.Errorf(`%w; see "kubectl -n %s get pods -o wide -l app.kubernetes.io/name=weir-uninstall", `+
						`then repeat "helm uninstall", or add --no-hooks to leave those nodes as they are`, err, namespace)
					return errors.Join(err, freeNodes(c.Context(), config, end))
				}
			}
		},
	}

	c.Flags().StringVar(&kubeconfig, "kubeconfig", "", "file with the API server's address and credentials; empty: use the pod's service account")
	c.Flags().StringVar(&namespace, "namespace", "kube-system", "namespace of the agents")
	c.Flags().StringVar(&marker, "unless-configmap", "", "fail and remove nothing if this ConfigMap exists")
	c.Flags().DurationVar(&limit, "timeout", 4*time.Minute, "how long to wait for the nodes; Helm waits five minutes")
	return c
}

// requireNoMarker fails unless the API server says that a ConfigMap does not exist. It asks until end, because the
// hook's rights are new and may not be in force yet.
func requireNoMarker(ctx context.Context, client dynamic.Interface, namespace, name string, end time.Time) error {
	configMaps := client.Resource(schema.GroupVersionResource{Version: "v1", Resource: "configmaps"}).Namespace(namespace)
	for {
		switch _, err := configMaps.Get(ctx, name, metav1.GetOptions{}); {
		case apierrors.IsNotFound(err):
			return nil
		case err == nil:
			return fmt.Errorf(`the ConfigMap %s shows that Helm's hooks were applied as ordinary objects; render the chart with `+
				`chained.uninstallHook=never, and before "helm uninstall" run: kubectl -n %s delete configmap %[1]s`, name, namespace)
		case time.Now().After(end) || !wait.Sleep(ctx, time.Second):
			return fmt.Errorf(`read the ConfigMap %s: %w; repeat "helm uninstall"`, name, err)
		}
	}
}

// cleanNodes replaces the agents by the pods of weir-uninstall. It fails until all of those are ready, and may be repeated.
func cleanNodes(ctx context.Context, daemonSets dynamic.ResourceInterface) error {
	if err := daemonSets.Delete(ctx, "weir", metav1.DeleteOptions{}); err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("delete the agents: %w", err)
	}

	status, err := selectNodes(ctx, daemonSets, "null")
	if err != nil {
		return err
	}
	clean := min(status("numberReady"), status("updatedNumberScheduled"))
	if all := status("desiredNumberScheduled"); clean < all {
		return fmt.Errorf("only %d of %d nodes are clean", clean, all)
	}
	return nil
}

// stopCleanup waits a while for the pods of weir-uninstall to go. The scheduler would leave the agents of a new
// installation pending for minutes, if it met one of them.
func stopCleanup(ctx context.Context, daemonSets dynamic.ResourceInterface, limit time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for ; ctx.Err() == nil; wait.Sleep(ctx, time.Second/2) {
		if status, err := selectNodes(ctx, daemonSets, `"true"`); err == nil && status("numberMisscheduled") == 0 {
			return
		}
	}
}

// selectNodes sets the label that the nodes of weir-uninstall need, in JSON. It returns the numbers of the status.
func selectNodes(ctx context.Context, daemonSets dynamic.ResourceInterface, label string) (status func(field string) int64, _ error) {
	patch := `{"spec": {"template": {"spec": {"nodeSelector": {"weir.dev/uninstall": ` + label + `}}}}}`
	set, err := daemonSets.Patch(ctx, "weir-uninstall", types.MergePatchType, []byte(patch), metav1.PatchOptions{})
	if err != nil {
		return nil, fmt.Errorf("start the cleanup: %w", err)
	}

	status = func(field string) int64 {
		n, _, _ := unstructured.NestedInt64(set.Object, "status", field) // zeros are left out
		return n
	}
	if status("observedGeneration") < set.GetGeneration() {
		return nil, errors.New("the controller of DaemonSets has not started the cleanup")
	}
	return status, nil
}

// clearStatus removes the condition Enforced, and first the WeirNodes from which an operator would write it again.
func clearStatus(ctx context.Context, config *rest.Config, client dynamic.Interface) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second) // Helm waits a minute longer than the default of --timeout
	defer cancel()
	nodes := client.Resource(schema.GroupVersionResource{Group: v1alpha1.Group, Version: v1alpha1.Version, Resource: "weirnodes"})
	if err := nodes.DeleteCollection(ctx, metav1.DeleteOptions{}, metav1.ListOptions{}); err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("delete the WeirNodes: %w", err)
	}
	typed, err := k8s.ClientFor(config)
	if err != nil {
		return err
	}
	return status.ClearEnforced(ctx, typed)
}
