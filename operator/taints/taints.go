package taints

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/weirnet/weir/pkg/k8s"
)

const (
	agents = "app.kubernetes.io/name=weir"

	// rereadAfter is the time after which Sync reads the DaemonSet again, although no Node and no pod has changed.
	rereadAfter = 5 * time.Second

	// formerPodWait is the time in which a kubelet corrects the status of a pod that a former machine of its name has left.
	formerPodWait = time.Minute
)

// Mode says what the agents do.
type Mode int

// The modes.
const (
	OwnNetwork Mode = iota // Weir is the CNI plugin, so only kubelets set a taint
	Audit                  // chained, and nothing is enforced: no node waits
	Enforce                // chained, and some or all namespaces are enforced: new nodes wait
)

// Config of a Controller.
type Config struct {
	Mode          func() Mode // a label can change it
	Namespace     string      // of the agents
	Configuration string      // with Enforce, the MutatingWebhookConfiguration that leads to Admit
}

type agentPod struct {
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		NodeName string `json:"nodeName"`
	} `json:"spec"`
	Status struct {
		Conditions []corev1.PodCondition `json:"conditions"`
	} `json:"status"`
}

func (p agentPod) isReady() bool {
	return p.DeletionTimestamp == nil && slices.ContainsFunc(p.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
}

// reducePod keeps only the pod's age, its node, and what says whether it is ready.
func reducePod(from *agentPod) agentPod {
	p := *from
	p.ObjectMeta = metav1.ObjectMeta{
		CreationTimestamp: from.CreationTimestamp,
	}
	if from.DeletionTimestamp != nil {
		p.DeletionTimestamp = &metav1.Time{} // only its presence counts
	}

	p.Status.Conditions = slices.Clone(slices.DeleteFunc(p.Status.Conditions, func(c corev1.PodCondition) bool { return c.Type != corev1.PodReady }))
	return p
}

// Controller adds and removes the startup taints.
type Controller struct {
	Config
	client *k8s.Client
	nodes  *k8s.Cache[node]
	pods   *k8s.Cache[agentPod]

	noticed  map[types.UID]time.Time // when Sync first saw each Node
	audited  map[types.UID]bool      // the Nodes of the last Sync in Audit
	revision uint64                  // of the caches, at the last Sync without an error
	mode     Mode                    // likewise
	synced   time.Time
}

// New starts the caches in the group.
func New(ctx context.Context, group *sync.WaitGroup, c *k8s.Client, config Config) *Controller {
	return &Controller{
		Config: config,
		client: c,
		nodes:  k8s.Reduced(ctx, group, nodesOf(c), reduceNode),
		pods:   k8s.Reduced(ctx, group, k8s.At[agentPod](c, "/api/v1/namespaces/"+config.Namespace+"/pods").Selected(agents), reducePod),
	}
}

// Sync opens the nodes that need not wait, and closes the new ones that the webhook has missed.
func (c *Controller) Sync(ctx context.Context) error {
	revision := c.nodes.Revision() + c.pods.Revision()
	mode := c.Mode()
	isCurrent := revision == c.revision && mode == c.mode && time.Since(c.synced) < rereadAfter
	if isCurrent || !c.pods.Listed() {
		return nil
	}

	nodes, errNodes := c.nodes.All()
	pods, errPods := c.pods.All()
	if err := errors.Join(errNodes, errPods); err != nil {
		return err
	}
	rule, err := c.readRule(ctx, mode)
	if err != nil {
		return err
	}

	if mode == Audit {
		c.audited = map[types.UID]bool{}
		for _, n := range nodes {
			c.audited[n.UID] = true
		}
	}
	rule.audited = c.audited

	var errs []error
	ready := c.readyNodes(nodes, pods, time.Now())
	for _, n := range nodes {
		taints, seen := rule.decide(n, ready[n.Name])
		stored, err := write(ctx, nodesOf(c.client), n, taints, seen)
		if err == nil && ready[n.Name] && mode == OwnNetwork { // otherwise the condition belongs to the other plugin
			err = c.reportNetwork(ctx, stored)
		}
		errs = append(errs, k8s.IgnoreRace(err))
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}

	c.revision, c.mode, c.synced = revision, mode, time.Now()
	return nil
}

// readyNodes returns the names of the nodes whose agents are ready.
func (c *Controller) readyNodes(nodes []node, pods []agentPod, now time.Time) map[string]bool {
	readyPods := map[string]metav1.ObjectMeta{} // by node
	for _, p := range pods {
		if p.isReady() {
			readyPods[p.Spec.NodeName] = p.ObjectMeta
		}
	}

	ready, noticed := map[string]bool{}, map[types.UID]time.Time{}
	for _, n := range nodes {
		since, known := c.noticed[n.UID]
		if !known {
			since = now
		}
		noticed[n.UID] = since

		// A pod that is older than its Node may have been ready on a former machine.
		if pod, found := readyPods[n.Name]; found {
			ready[n.Name] = !isOlder(pod, n.ObjectMeta) || now.Sub(since) >= formerPodWait
		}
	}
	c.noticed = noticed
	return ready
}

// isOlder compares two times of the API server's clock.
func isOlder(a, b metav1.ObjectMeta) bool {
	return a.CreationTimestamp.Compare(b.CreationTimestamp.Time) < 0
}

// rule decides which nodes wait.
type rule struct {
	mode    Mode
	agent   *corev1.PodSpec    // with Enforce; nil: no node gets one
	webhook *metav1.ObjectMeta // with Enforce, of the webhook's configuration; nil: there is none
	audited map[types.UID]bool // the nodes that were there before the first label
}

func (c *Controller) readRule(ctx context.Context, mode Mode) (r rule, err error) {
	r.mode = mode
	if r.mode != Enforce {
		return r, nil
	}

	const configurations = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations"
	configuration, err := k8s.At[metav1.PartialObjectMetadata](c.client, configurations).Get(ctx, c.Configuration)
	if err == nil {
		r.webhook = &configuration.ObjectMeta
	} else if !k8s.NotFound(err) {
		return r, fmt.Errorf("find out which nodes are new: %w", err)
	}

	r.agent, err = readAgent(ctx, c.client, c.Namespace)
	return r, err
}

// decide returns the taints that a node should have, and whether it should have the annotation.
func (r rule) decide(n node, isReady bool) (taints []corev1.Taint, seen bool) {
	isGuarded := r.mode == Enforce && getsAgent(n, r.agent)
	if !isGuarded && r.mode != OwnNetwork {
		return n.freed().Spec.Taints, false
	}

	isNew := isGuarded && !n.isSeen() && r.webhook != nil && !isOlder(n.ObjectMeta, *r.webhook)
	switch {
	case isReady:
		n = n.freed()
	case isNew && !r.audited[n.UID]:
		n = n.held()
	}
	return n.Spec.Taints, isNew || (isGuarded && n.isSeen())
}

// reportNetwork turns a condition NetworkUnavailable to False.
func (c *Controller) reportNetwork(ctx context.Context, n node) error {
	i := slices.IndexFunc(n.Status.Conditions, isNetworkUnavailable)
	if i < 0 {
		return nil
	}

	conditions, now := slices.Clone(n.Status.Conditions), metav1.Now()
	conditions[i] = map[string]any{
		"type": corev1.NodeNetworkUnavailable, "status": "False", "reason": "WeirIsReady", "message": "Weir's agent is ready",
		"lastHeartbeatTime": now, "lastTransitionTime": now,
	}
	_, err := nodesOf(c.client).Patch(ctx, n, "status", map[string]any{"conditions": conditions})
	return err
}
