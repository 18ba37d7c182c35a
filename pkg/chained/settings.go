package chained

import "slices"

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
}

// Enforces reports whether the pods of a namespace are enforced.
func (s Settings) Enforces(namespace string) bool {
	return s.Mode == Enforce || slices.Contains(s.Namespaces, namespace)
}

// EnforcesAny reports whether the cluster may have an enforced pod.
func (s Settings) EnforcesAny() bool { return s.Mode == Enforce || len(s.Namespaces) > 0 }
