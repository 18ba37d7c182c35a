package routingmode

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/util/wait"
)

// Names in the chart.
const (
	configMapName = "weir-routing"
	modeKey       = "routing"
	daemonSetName = "weir"
)

const (
	// installTime is how much older than the ConfigMap a new DaemonSet can be, if a tool creates objects in any order.
	installTime = 5 * time.Second
	// startWait is how long a node that has a mode waits for the API server.
	startWait = 2 * time.Second

	firstPause   = time.Second
	longestPause = 2 * time.Minute
)

// Agent takes part in the agreement for one node.
type Agent struct {
	Node      Node
	Client    *k8s.Client
	Namespace string // of Weir's installation

	Choice Choice // from Recall, or from the settings
	Named  bool   // the settings name the mode

	agreed bool // the ConfigMap has had Choice.Mode since this agent started
}

// Settle makes Choice final, and stores it. Only a node without any mode waits for the API server,
// and calls waiting with the reason after each attempt.
func (a *Agent) Settle(ctx context.Context, waiting func(error)) error {
	if !a.Named && a.Choice.Mode != "" {
		brief, cancel := context.WithTimeout(ctx, startWait)
		defer cancel()
		_ = a.agree(brief) // Follow tries again
	}

	for a.Choice.Mode == "" {
		err := a.agree(ctx)
		if err == nil {
			break
		}
		waiting(fmt.Errorf("%w; check the API server and the agent's rights, or set routing to native or vxlan", err))
		if !wait.Sleep(ctx, firstPause) {
			return ctx.Err()
		}
	}

	a.Node.Remember(a.Choice)
	return nil
}

// Follow completes the agreement, and fills the ConfigMap again if it is emptied. It returns nil when
// ctx ends, and an error if the agent must start again with another mode.
func (a *Agent) Follow(ctx context.Context) error {
	running := a.Choice.Mode
	for pause := firstPause; ; pause = min(pause+pause/4, longestPause) {
		was := a.Choice
		if err := a.agree(ctx); err != nil {
			a.Node.Log.Debug("Cannot compare the routing mode with the cluster's", "error", err)
		}
		if a.Choice != was {
			a.Node.Remember(a.Choice)
		}
		if a.Choice.Mode != running {
			return fmt.Errorf("the cluster's routing is %s, but this node has started with %s; start the agent again, which changes the mode",
				a.Choice.Mode, running)
		}

		if a.agreed {
			pause = longestPause
		}
		if !wait.Sleep(ctx, pause) {
			return nil
		}
	}
}

// agree takes the ConfigMap's mode or gives it one. After an error, nothing has changed.
func (a *Agent) agree(ctx context.Context) error {
	err := a.tryToAgree(ctx)
	if k8s.Conflict(err) { // another agent has filled it
		return a.tryToAgree(ctx)
	}
	return err
}

func (a *Agent) tryToAgree(ctx context.Context) error {
	configMaps := k8s.At[corev1.ConfigMap](a.Client, "/api/v1/namespaces/"+a.Namespace+"/configmaps")
	shared, err := configMaps.Get(ctx, configMapName)
	isMissing := k8s.NotFound(err)
	if err != nil && !isMissing {
		return err
	}

	mode := shared.Data[modeKey]
	switch {
	case isMode(mode) && a.agreed: // if it differs, a rollout changes the mode, and will come to this node
		return nil
	case isMode(mode) && (!a.Named || mode == a.Choice.Mode):
		a.Choice = Choice{Mode: mode}
		a.agreed = true
		return nil
	}

	own := a.Choice
	if own.Mode == "" {
		own, err = a.byAge(ctx, shared.ObjectMeta)
		if err != nil {
			return err
		}
	}
	if !own.Guessed && !isMissing {
		if _, err := configMaps.Patch(ctx, shared, "data", map[string]string{modeKey: own.Mode}); err != nil {
			return err
		}
		a.agreed = true
	}
	a.Choice = own
	return nil
}

// byAge returns the default of the release that was installed first. configMap is empty if it is missing.
func (a *Agent) byAge(ctx context.Context, configMap metav1.ObjectMeta) (Choice, error) {
	daemonSets := k8s.At[metav1.PartialObjectMetadata](a.Client, "/apis/apps/v1/namespaces/"+a.Namespace+"/daemonsets")
	agents, err := daemonSets.Get(ctx, daemonSetName)
	switch {
	case k8s.NotFound(err):
	case err != nil:
		return Choice{}, err
	case configMap.UID == "", createdAfter(configMap, agents.ObjectMeta) > installTime:
		return Choice{Mode: Native, Guessed: true}, nil
	}
	return Choice{Mode: VXLAN}, nil
}

// createdAfter returns how long after b the API server has created a. Every node gets the same result, whatever its clock says.
func createdAfter(a, b metav1.ObjectMeta) time.Duration {
	return a.CreationTimestamp.Sub(b.CreationTimestamp.Time)
}
