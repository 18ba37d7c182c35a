package ui

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/weirnet/weir/pkg/policy/k8s"
)

const (
	lookupTimeout = 5 * time.Second
	// listInterval bounds the load that strangers can put on the API server.
	listInterval = time.Second
)

// PodLister returns the present pods of a namespace that match a label selector, and a name unless that is empty.
type PodLister func(ctx context.Context, namespace, selector, name string) ([]corev1.Pod, error)

// selectedPods finds out whether an address belongs to a pod that one of the entries selects.
type selectedPods struct {
	entries []k8s.IngressPods
	list    PodLister
	log     *slog.Logger

	turn chan struct{} // full while all pods are listed
	last atomic.Pointer[listing]
}

// listing is the result of listing the pods of all entries. Nobody changes it.
type listing struct {
	begun    time.Time
	owners   map[netip.Addr]owner
	problems []string // of entries that admit nobody
	err      error    // some entries are missing
}

type owner struct {
	entry k8s.IngressPods
	pod   string
}

// owns decides by an answer of the API server that was requested after the call began. An error means that it cannot tell.
func (s *selectedPods) owns(ctx context.Context, addr netip.Addr) (bool, error) {
	asked := time.Now()

	// The last listing only says which pod to ask for, which is cheaper than asking for all.
	if last := s.last.Load(); last != nil {
		if o, known := last.owners[addr]; known {
			pods, err := s.lookUp(ctx, o.entry, o.pod)
			if err != nil {
				return false, err
			}
			if len(pods) == 1 && slices.Contains(addressesOf(pods[0]), addr) {
				return true, nil
			}
		}
	}

	fresh := s.listAfter(ctx, asked)
	if _, found := fresh.owners[addr]; found {
		return true, nil
	}
	return false, fresh.err
}

// listAfter returns a listing that began after a time. Callers that wait together share one.
func (s *selectedPods) listAfter(ctx context.Context, asked time.Time) *listing {
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return &listing{err: ctx.Err()}
	}

	last := s.last.Load()
	if last != nil && last.begun.After(asked) {
		return last
	}
	if last != nil {
		time.Sleep(time.Until(last.begun.Add(listInterval)))
	}

	fresh := s.listAll(context.WithoutCancel(ctx)) // others wait for it too
	for _, problem := range fresh.problems {
		if last == nil || !slices.Contains(last.problems, problem) {
			s.log.Warn("An entry of ui.allowFrom admits nobody", "reason", problem)
		}
	}
	s.last.Store(fresh)
	return fresh
}

func (s *selectedPods) listAll(ctx context.Context) *listing {
	l := &listing{begun: time.Now(), owners: map[netip.Addr]owner{}}
	for _, entry := range s.entries {
		pods, err := s.lookUp(ctx, entry, "")
		admits := false
		for _, pod := range pods {
			for _, addr := range addressesOf(pod) {
				l.owners[addr] = owner{entry, pod.Name}
				admits = true
			}
		}

		switch {
		case admits:
		case err != nil:
			l.err = errors.Join(l.err, err)
			l.problems = append(l.problems, err.Error())
		case slices.ContainsFunc(pods, func(p corev1.Pod) bool { return p.Spec.HostNetwork }):
			l.problems = append(l.problems, fmt.Sprintf("%s selects pods in the host's network, which have no address of their own; use ui.tlsSecret", entry))
		default:
			l.problems = append(l.problems, fmt.Sprintf("%s selects no ready pod; check its namespace and labels", entry))
		}
	}
	return l
}

func (s *selectedPods) lookUp(ctx context.Context, entry k8s.IngressPods, name string) ([]corev1.Pod, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	pods, err := s.list(ctx, entry.Namespace, labels.Set(entry.Labels).String(), name)
	if err != nil {
		return nil, fmt.Errorf("list the pods of %s: %w", entry, err)
	}
	return pods, nil
}

// addressesOf returns the addresses that only this pod can have now. The status of a pod that is ending, has ended or is on
// a lost node still names addresses, which another pod may have got.
func addressesOf(pod corev1.Pod) (addrs []netip.Addr) {
	ready := slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
	if !ready || pod.Status.Phase != corev1.PodRunning || pod.DeletionTimestamp != nil || pod.Spec.HostNetwork {
		return nil
	}

	for _, ip := range pod.Status.PodIPs {
		if addr, err := netip.ParseAddr(ip.IP); err == nil {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}
