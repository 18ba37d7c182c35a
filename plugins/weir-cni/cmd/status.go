package cmd

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/containernetworking/cni/pkg/types"
)

// status says whether an ADD would be served (CNI spec 1.1): error 50 when not.
//
// An error makes a Kubernetes node NotReady, which gets its working pods evicted. So there it
// succeeds once the node is set up; the kubelet repeats an ADD that fails.
func (p *plugin) status(ctx context.Context, r *run) error {
	if boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id"); err == nil && strings.TrimSpace(string(boot)) == r.conf.ReadyBoot {
		return nil
	}
	s, err := r.client.Status(ctx)
	if err != nil {
		return types.NewError(types.ErrPluginNotAvailable, err.Error(), "start weir-agent")
	}
	if s.Ready {
		return nil
	}
	next := "run weir status"
	for _, c := range s.Components {
		if c.Next != "" {
			next = c.Next
			break
		}
	}
	return types.NewError(types.ErrPluginNotAvailable, fmt.Sprintf("the agent is not ready: %s", s.Summary), next)
}
