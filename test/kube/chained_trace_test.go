//go:build kube

package kube

import (
	"errors"
	"fmt"
	"net"
	"runtime"
	"strings"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netns"
	"golang.org/x/sync/errgroup"
)

// describeNode leaves out kube-proxy's own chains. They keep former backends for a while, and each sync may reorder them.
// nft also warns of each of their targets.
const describeNode = `cd "$(dirname "$(readlink run)")"
	find etc/cni opt/cni -type f -exec sha256sum {} + -o -print | sort
	find run var/lib sys/fs/bpf -maxdepth 1 -name "*weir*"
	ip -o link; ip -br address; ip route show table all | sort; ip -4 rule; ip -6 rule; tc qdisc
	nft --stateless list ruleset 2>/dev/null | sed "/^table .* kube-proxy/,/^}/d; /^\tchain KUBE-/,/^\t}/d; /^$/d"
	sysctl -a -r "^net\.(ipv[46]\.conf|bridge|ipv4\.ip_)"`

// stateOfNodes lists the files, links, routes, rules, settings and programs that an uninstall must leave as they were.
func (c *cluster) stateOfNodes() string {
	var state strings.Builder
	for _, n := range c.nodes {
		fmt.Fprintln(&state, n.name, c.must(fmt.Sprintf("cd %q; nsenter --net=%s bash -ec '%s'", n.dir, n.netns, describeNode)))
		var thread errgroup.Group
		thread.Go(func() error { return listPrograms(&state, n.netns) })
		require.NoError(c.t, thread.Wait())
	}
	return state.String()
}

// listPrograms shows TCX programs, which Debian 12's tools do not. Its thread stays in the namespace, and ends with the goroutine.
func listPrograms(state *strings.Builder, path string) error {
	runtime.LockOSThread()
	ns, err := netns.GetFromPath(path)
	if err != nil {
		return err
	}
	if err := errors.Join(netns.Set(ns), ns.Close()); err != nil {
		return err
	}
	devices, err := net.Interfaces()
	for _, device := range devices {
		for _, hook := range []ebpf.AttachType{ebpf.AttachTCXIngress, ebpf.AttachTCXEgress} {
			if attached, err := link.QueryPrograms(link.QueryOptions{Target: device.Index, Attach: hook}); err != nil || len(attached.Programs) > 0 {
				fmt.Fprintln(state, device.Name, hook, attached, err)
			}
		}
	}
	return err
}

// checkNoTrace allows for Weir's last pods to end. Only the CRDs for the user's own objects may stay.
func (c *cluster) checkNoTrace(before string) {
	assert.NoError(c.t, poll(3*time.Minute, func() error {
		left := c.must(`kubectl get -A -o name all,configmap,secret,sa,lease,role,rolebinding,clusterrole,clusterrolebinding,crd,validatingwebhookconfiguration,mutatingwebhookconfiguration,validatingadmissionpolicy |
				sed -n '/weirpools/d; /weir/p'
			kubectl get nodes -o jsonpath='{.items[*].metadata}{.items[*].spec}' | sed -n /weir/p`)
		if left != "" {
			return fmt.Errorf("the API server still has:\n%s", left)
		}
		return nil
	}))
	assert.Equal(c.t, before, c.stateOfNodes())
}
