package dropin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"k8s.io/apimachinery/pkg/util/version"
	cri "k8s.io/cri-api/pkg/apis/runtime/v1"
)

const containerdTimeout = 10 * time.Second

// containerdSockets are those of k3s and RKE2, of MicroK8s and of k0s, and last the usual one.
var containerdSockets = []string{
	"/run/k3s/containerd/containerd.sock", // also RKE2
	"/var/snap/microk8s/common/run/containerd.sock",
	"/run/k0s/containerd.sock",
	"/run/containerd/containerd.sock",
}

// containerd is what the runtime says about its use of CNI. The exported fields have the names of its status.
type containerd struct {
	PluginConfDir    string
	PluginDirs       []string
	PluginMaxConfNum *int // how many files a pod is attached by; 0 or less: all
	readsDropIns     bool
}

func (c containerd) runsSeveralFiles() bool {
	return c.PluginMaxConfNum != nil && *c.PluginMaxConfNum != 1
}

// findContainerd asks the containerd that runs the node's pods. It returns nil if the node has another runtime.
func findContainerd(ctx context.Context, root hostRoot) (_ *containerd, failed error) {
	for _, socket := range containerdSockets {
		if !root.has(socket) {
			continue
		}
		found, err := askContainerd(ctx, root.resolve(socket))
		switch code := status.Code(err); {
		case found != nil:
			return found, nil
		case err != nil && code != codes.Unavailable && code != codes.Unimplemented: // a stale socket, or Docker's containerd
			failed = errors.Join(failed, fmt.Errorf("ask containerd on %s for its CNI folders: %w; see its log", socket, err))
		}
	}
	return nil, failed
}

// askContainerd returns nil for one without pods: the kubelet's runs at least the pod of the caller.
func askContainerd(ctx context.Context, socket string) (*containerd, error) {
	ctx, cancel := context.WithTimeout(ctx, containerdTimeout)
	defer cancel()

	conn, err := grpc.NewClient("unix://"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	client := cri.NewRuntimeServiceClient(conn)

	running := &cri.PodSandboxFilter{State: &cri.PodSandboxStateValue{State: cri.PodSandboxState_SANDBOX_READY}}
	const kubeletsLimit = 16 << 20
	pods, err := client.ListPodSandbox(ctx, &cri.ListPodSandboxRequest{Filter: running}, grpc.MaxCallRecvMsgSize(kubeletsLimit))
	if err != nil || len(pods.Items) == 0 {
		return nil, err
	}

	about, err := client.Version(ctx, &cri.VersionRequest{})
	if err != nil {
		return nil, err
	}
	state, err := client.Status(ctx, &cri.StatusRequest{Verbose: true})
	if err != nil {
		return nil, err
	}

	release, err := version.ParseGeneric(about.RuntimeVersion)
	found := &containerd{readsDropIns: err == nil && release.AtLeast(version.MajorMinor(2, 1))}
	_ = json.Unmarshal([]byte(state.Info["cniconfig"]), found) // the CRI does not promise it; without it, the settings count
	return found, nil
}
