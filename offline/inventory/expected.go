package inventory

import (
	"fmt"
	"slices"

	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
)

// ExpectedCalls returns those of all configurations, routes, monitors and annotations. The record shows who serves the routes, and who scrapes.
func (inv *Inventory) ExpectedCalls(recorded []*traffic.Connection) []Call {
	return slices.Concat(inv.ConfiguredCalls(), inv.RouteCalls(recorded), inv.MonitorCalls(), inv.AnnotatedScrapes(recorded))
}

// CallsOf returns the expected calls of a workload. It also makes those of unknown controllers and scrapers
// that one of some choices names.
func (inv *Inventory) CallsOf(client history.Workload, recorded []*traffic.Connection, choices []string) (calls []Call) {
	member, exists := inv.memberOf(client)
	for _, call := range inv.ExpectedCalls(recorded) {
		isChosen := !call.HasClient() && slices.Contains(choices, call.Choice())
		if exists && (call.Client == client || isChosen) {
			call.Client, call.client = client, member
			calls = append(calls, call)
		}
	}
	return calls
}

func (inv *Inventory) memberOf(w history.Workload) (Member, bool) {
	if inv != nil {
		for _, m := range inv.configuredMembers(w.Namespace) {
			if m.Workload(w.Namespace) == w {
				return m, true
			}
		}
	}
	return Member{}, false
}

// HasClient is false for the call of a controller or a scraper that is not known.
func (c Call) HasClient() bool { return c.Client != history.Workload{} }

// Choice returns the words by which a user selects the call among those of its client.
// Without a client they have the port, because a route and a monitor may lead to the same Service.
func (c Call) Choice() string {
	if c.HasClient() {
		return c.Destination()
	}
	return c.withPort()
}

// IsNamed reports whether a user's words are the destination of the call, with or without its port.
func (c Call) IsNamed(choice string) bool { return choice == c.Destination() || choice == c.withPort() }

func (c Call) withPort() string { return fmt.Sprintf("%s:%d", c.Destination(), c.Port) }

// Key is equal for the calls between the same workloads and ports, wherever they are written.
func (c Call) Key() string {
	key := c.withPort()
	if c.HasClient() && c.Controller == nil {
		key += " from " + c.Client.String()
	}
	for _, t := range c.targets {
		key += fmt.Sprintf(" to %s:%d", t.workload(), t.port)
	}
	return key
}

// Entrances returns the calls of each public workload to the backends of routes, as if it were their controller.
// It leaves out a workload that is a backend itself or names the backend, because that is an application.
func (inv *Inventory) Entrances() (calls []Call) {
	routed := inv.RouteCalls(nil)
	if len(routed) == 0 {
		return nil
	}
	configured := inv.ConfiguredCalls()

	for _, namespace := range inv.Namespaces() {
		for _, m := range inv.configuredMembers(namespace) {
			w := m.Workload(namespace)
			leadsHere := func(c Call) bool {
				return slices.ContainsFunc(c.targets, func(t target) bool { return t.workload() == w })
			}
			if !inv.hasPublicService(w) || slices.ContainsFunc(routed, leadsHere) {
				continue
			}

			for _, call := range routed {
				if !slices.ContainsFunc(configured, func(c Call) bool { return c.Client == w && c.Service == call.Service }) {
					call.Client, call.client = w, m
					calls = append(calls, call)
				}
			}
		}
	}
	return calls
}

// FromStranger returns a call as a pod without labels would make it, from a namespace that no policy names.
func (c Call) FromStranger() Call {
	c.Client = history.NewWorkload("weir-stranger", "", "stranger")
	c.client = Member{Name: c.Client.Name, spec: c.client.spec}
	return c
}
