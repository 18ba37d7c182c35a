package checks

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/weirnet/weir/pkg/util/spell"
)

// NoRoom is the code of the finding that the install can evict pods.
const NoRoom = "no-room"

// room is an amount of what the scheduler counts on a node.
type room struct {
	pods, milliCPU, memory int64
}

const mebibyte = 1 << 20

// needed is what the chart's defaults request for agent, proxy and operator. The operator counts on each node,
// because it may be scheduled first, and take the agent's place.
var needed = room{pods: 3, milliCPU: 200, memory: 480 * mebibyte}

// checkRoom warns of the nodes on which the scheduler could evict pods for those of Weir, which are critical.
// A missing right to list all Pods does not take the verdict away, because a full node never prevents the install.
func (c *cluster) checkRoom(ctx context.Context) {
	if c.isInstalled() {
		return
	}
	used, err := c.readUsedRoom(ctx)
	if err != nil {
		c.Unseen = append(c.Unseen, fmt.Sprintf("whether the install would evict pods from full nodes: %v", err))
		return
	}

	c.sawAllPods = true

	var names, reasons, silent []string
	for _, n := range c.agentNodes {
		if len(n.Status.Allocatable) == 0 {
			silent = append(silent, n.Name)
		} else if lack := lackOfRoom(roomOf(n.Status.Allocatable), used[n.Name]); lack != "" {
			names = append(names, n.Name)
			reasons = append(reasons, n.Name+" ("+lack+")")
		}
	}

	if len(silent) > 0 {
		c.Unseen = append(c.Unseen, "the room on nodes that report no capacity: "+spell.FirstFew(silent, 3))
	}
	if len(names) > 0 {
		c.Findings = append(c.Findings, Finding{
			Code:     NoRoom,
			Severity: "warning",
			Text: fmt.Sprintf("Weir needs up to %d pod slots, %dm of CPU and %dMi of memory on a node, and evicts pods where less is free: %s",
				needed.pods, needed.milliCPU, needed.memory/mebibyte, spell.FirstFew(reasons, 10)),
			Next:  "move pods off these nodes, or accept that some restart elsewhere; -o json lists all such nodes",
			Nodes: names,
		})
	}
}

// readUsedRoom sums the requests of all pods by their nodes. It keeps only their addresses, because a cluster may have very many.
func (c *cluster) readUsedRoom(ctx context.Context) (map[string]room, error) {
	used := map[string]room{}
	var undecoded error
	err := c.api.List(ctx, "/api/v1/pods", func(text json.RawMessage) {
		var pod corev1.Pod
		if err := json.Unmarshal(text, &pod); err != nil {
			undecoded = err
		} else if !hasEnded(&pod) {
			used[pod.Spec.NodeName] = used[pod.Spec.NodeName].plus(requestsOf(&pod))
			c.podAddresses = append(c.podAddresses, podAddresses(pod)...)
		}
	})
	return used, errors.Join(err, undecoded)
}

// lackOfRoom says what is free of each resource that is too scarce; empty: none is.
func lackOfRoom(allocatable, used room) string {
	var scarce []string
	if free := allocatable.pods - used.pods; free < needed.pods {
		scarce = append(scarce, spell.Count(int(max(free, 0)), "pod slot"))
	}
	if free := allocatable.milliCPU - used.milliCPU; free < needed.milliCPU {
		scarce = append(scarce, fmt.Sprintf("%dm of CPU", max(free, 0)))
	}
	if free := allocatable.memory - used.memory; free < needed.memory {
		scarce = append(scarce, fmt.Sprintf("%dMi of memory", max(free, 0)/mebibyte))
	}
	return strings.Join(scarce, ", ")
}

// requestsOf returns the room that the scheduler reserves for a pod.
func requestsOf(pod *corev1.Pod) room {
	// A container that is being shrunk still holds its former size.
	held := map[string]room{}
	for _, s := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		if s.Resources != nil {
			held[s.Name] = roomOf(s.Resources.Requests)
		}
	}
	size := func(c corev1.Container) room { return roomOf(c.Resources.Requests).atLeast(held[c.Name]) }

	// An init container runs beside the sidecars that precede it.
	var running, peak room
	for _, c := range pod.Spec.InitContainers {
		if c.RestartPolicy != nil && *c.RestartPolicy == corev1.ContainerRestartPolicyAlways {
			running = running.plus(size(c))
		} else {
			peak = peak.atLeast(running.plus(size(c)))
		}
	}
	for _, c := range pod.Spec.Containers {
		running = running.plus(size(c))
	}
	peak = peak.atLeast(running)

	if whole := pod.Spec.Resources; whole != nil {
		peak = peak.atLeast(roomOf(whole.Requests))
	}
	return peak.plus(roomOf(pod.Spec.Overhead)).plus(room{pods: 1})
}

func roomOf(list corev1.ResourceList) room {
	return room{pods: list.Pods().Value(), milliCPU: list.Cpu().MilliValue(), memory: list.Memory().Value()}
}

func (r room) plus(other room) room {
	return room{pods: r.pods + other.pods, milliCPU: r.milliCPU + other.milliCPU, memory: r.memory + other.memory}
}

func (r room) atLeast(other room) room {
	return room{pods: max(r.pods, other.pods), milliCPU: max(r.milliCPU, other.milliCPU), memory: max(r.memory, other.memory)}
}
