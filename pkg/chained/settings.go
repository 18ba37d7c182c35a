package chained

import (
	"maps"
	"slices"
	"time"
)

// Mode says whether policies only report or also drop.
type Mode string

// The modes.
const (
	Audit   Mode = "audit"
	Enforce Mode = "enforce"
)

// AdoptedPrefix begins the container id of an endpoint that was made without a CNI ADD.
const AdoptedPrefix = "adopted-"

// Settings are the administrator's choices for chained mode.
type Settings struct {
	On         bool
	Mode       Mode
	Namespaces []string // enforced although Mode is Audit
	AuditProxy bool     // the HTTP, TLS and DNS rules of audited pods use the proxy

	Labelled *Labelled // enforced like Namespaces; it changes while the agent runs, and all copies share it
}

// Enforces reports whether the pods of a namespace are enforced.
func (s Settings) Enforces(namespace string) bool {
	_, enforces := s.EnforcesSince(namespace)
	return enforces
}

// EnforcesSince is Enforces with the time of the label. That is zero if the agent has started with the namespace enforced.
func (s Settings) EnforcesSince(namespace string) (since time.Time, enforces bool) {
	if s.Mode == Enforce || slices.Contains(s.Namespaces, namespace) {
		return time.Time{}, true
	}
	since, enforces = s.Labelled.all()[namespace]
	return since, enforces
}

// EnforcesAny reports whether the cluster may have an enforced pod.
func (s Settings) EnforcesAny() bool {
	_, enforces := s.EnforcesAnySince()
	return enforces
}

// EnforcesAnySince is EnforcesSince for the namespace that has been enforced longest.
func (s Settings) EnforcesAnySince() (since time.Time, enforces bool) {
	if s.Mode == Enforce || len(s.Namespaces) > 0 {
		return time.Time{}, true
	}
	times := slices.Collect(maps.Values(s.Labelled.all()))
	if len(times) == 0 {
		return time.Time{}, false
	}
	return slices.MinFunc(times, time.Time.Compare), true
}

// Enforced returns the listed and the labelled namespaces, sorted.
func (s Settings) Enforced() []string {
	names := slices.Concat(s.Namespaces, s.Labelled.Names())
	slices.Sort(names)
	return slices.Compact(names)
}
