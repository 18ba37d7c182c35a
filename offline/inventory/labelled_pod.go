package inventory

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/history"
)

// LabelledPod is a pod, or several that have the same owner and labels.
type LabelledPod struct {
	Name   string // may be empty
	Owner  string // Kind/name, or empty
	Labels map[string]string

	OwnerSelector map[string]string // nil: not known
	Services      []Service         // that were called, and lead to the pod
	Connections   []int             // equal numbers stand for the same peer, direction and port; none: not recorded
	Apart         bool              // it forms a workload only with pods that have this set too
}

// Service is a Service of the pod's namespace.
type Service struct {
	Name     string
	Selector map[string]string // nil: not known
}

// SelectorOptions overrule the evidence for some label keys.
type SelectorOptions struct {
	Ignore, Keep []string
	// Narrow is for a policy about one connection. A selector then has all labels of its owner's, because further
	// workloads may be unknown, and any other label that keeps a neighbour out.
	Narrow bool
}

// Ignores reports whether a key is used only for a pod that has no other. That holds for the keys of versions, revisions
// and hashes, and for the name of a Job.
func (o SelectorOptions) Ignores(key string) bool {
	changes := history.IsReleaseKey(key) || history.IsJobKey(key)
	return (changes || slices.Contains(o.Ignore, key)) && !slices.Contains(o.Keep, key)
}

var (
	namingKey      = regexp.MustCompile(`^(.*/)?(app|k8s-app|name|instance|component|release)$`)
	applicationKey = regexp.MustCompile(`^(app|k8s-app|app\.kubernetes\.io/name)$`)
	roleKey        = regexp.MustCompile(`(?i)(role|type)$`)
	placeKey       = regexp.MustCompile(`(?i)^(.*[/._-])?(node|host|zone|region|rack)(-?name)?$`)
)

// IsNamingKey reports whether people name a workload by the label with this key.
func IsNamingKey(key string) bool { return namingKey.MatchString(key) }

// set is a set of labels.
type set map[string]string

func (s set) has(key, value string) bool {
	own, found := s[key]
	return found && own == value
}

func (s set) where(keep func(key, value string) bool) set {
	kept := set{}
	for key, value := range s {
		if keep(key, value) {
			kept[key] = value
		}
	}
	return kept
}

func (s set) within(other set) bool {
	for key, value := range s {
		if !other.has(key, value) {
			return false
		}
	}
	return true
}

func (s set) keys() []string { return slices.Sorted(maps.Keys(s)) }

func (s set) String() string {
	var parts []string
	for _, key := range s.keys() {
		parts = append(parts, key+"="+s[key])
	}
	return strings.Join(parts, ",")
}

// pod is a LabelledPod with the judgement of its labels. Each of usable, trusted and naming is a part of the one before.
type pod struct {
	LabelledPod
	ownerKind, ownerName string

	usable  set // not ignored
	trusted set // nothing in the pod itself speaks against them
	naming  set
	kept    set // by SelectorOptions.Keep or SelectorOptions.Narrow
	fixed   set // those of its owner's selector, which never change
	roles   set // what tells it from other pods of its application

	group *group
}

func newPod(given LabelledPod, o SelectorOptions) *pod {
	p := &pod{LabelledPod: given}
	p.ownerKind, p.ownerName, _ = strings.Cut(p.Owner, "/")
	p.Name = cmp.Or(p.Name, p.ownerName)

	p.usable = set(p.Labels).where(func(key, _ string) bool { return !o.Ignores(key) })
	p.fixed = p.usable.where(set(p.OwnerSelector).has)
	p.kept = p.usable.where(func(key, value string) bool {
		return slices.Contains(o.Keep, key) || (o.Narrow && p.fixed.has(key, value))
	})
	p.trusted = p.usable.where(func(key, value string) bool { return p.kept.has(key, value) || !p.mayChange(key, value) })
	p.naming = p.trusted.where(p.isNaming)
	p.roles = p.usable.where(p.isRole)
	return p
}

// isRole reports whether a label says what the pod does, for as long as it runs. A controller that has no template may
// make pods of several roles, such as a manager and its workers.
func (p *pod) isRole(key, value string) bool {
	if p.fixed.has(key, value) {
		return !placeKey.MatchString(key)
	}

	isPassing := slices.ContainsFunc(words(value), func(word string) bool { return slices.Contains(stateWords, word) })
	return p.Owner != "" && !p.hasTemplate() && roleKey.MatchString(key) && p.trusted.has(key, value) && !isPassing
}

// roleOf returns a value without the words that only tell shards, or the twins of a release, apart.
func roleOf(value string) string {
	return strings.Join(slices.DeleteFunc(words(value), func(word string) bool { return isSerial(word) || slices.Contains(trackWords, word) }), "-")
}

// hasTemplate reports whether the owner is one of Kubernetes' own, whose pods are all alike.
func (p *pod) hasTemplate() bool {
	return slices.Contains([]string{"Deployment", "StatefulSet", "DaemonSet", "ReplicaSet", "CronJob", "Job"}, p.ownerKind)
}

// mayChange reports whether the next pod may have another value: it looks generated, holds the pod's name, is a role or a
// track, or its key names a node or a zone. Such a label is a last resort.
func (p *pod) mayChange(key, value string) bool {
	// A pod that a person has named often has that name as its label.
	namedByHand := p.Owner == "" && (namingKey.MatchString(key) || key == "run")
	holdsPodName := p.Name != p.ownerName && strings.Contains(value, p.Name) && !namedByHand
	isOwnersLetter := len(value) == 1 && strings.HasSuffix(p.ownerName, "-"+value)

	return looksGenerated(value) || placeKey.MatchString(key) || holdsPodName || isOwnersLetter || p.isState(key, value)
}

// isState reports whether a value is a role that passes to another pod, or one track of a release.
func (p *pod) isState(key, value string) bool {
	parts := words(value)
	if len(parts) == 0 {
		return false
	}

	last := parts[len(parts)-1]
	isTrack := slices.Contains(trackWords, last)
	switch {
	case len(parts) == 1 && namingKey.MatchString(key):
		return false
	case isTrack && p.ownerKind == "Deployment":
		return true
	}
	// A role that is in the pod's name cannot pass to another.
	return len(parts) == 1 && (isTrack || slices.Contains(stateWords, last)) && !hasWords(p.Name, value)
}

// isNaming reports whether a label names the workload: by a key of IsNamingKey, or by the owner's name as its value.
func (p *pod) isNaming(key, value string) bool {
	return value != "" && (namingKey.MatchString(key) || (value == p.ownerName && !p.namesPart(key, value)))
}

// namesPart reports whether a controller has labelled the pod with an owner that it made for a larger whole,
// such as one pool of a cluster. The next pool has another name.
func (p *pod) namesPart(key, value string) bool {
	if value != p.ownerName || !strings.Contains(key, "/") || namingKey.MatchString(key) {
		return false
	}

	domain, _, _ := strings.Cut(key, "/")
	for otherKey, whole := range p.trusted {
		if strings.HasPrefix(otherKey, domain+"/") && strings.HasPrefix(value, whole+"-") {
			return true
		}
	}
	return false
}

// application is equal for pods that may be one workload. Applications that are numbered stay apart.
func (p *pod) application() string {
	names := maps.Clone(p.naming)
	maps.Copy(names, p.kept)
	for key, value := range p.usable {
		if applicationKey.MatchString(key) {
			names[key] = stem(value, isRandom)
		}
	}
	return names.String()
}

// shape is the labels without their generated parts.
func (p *pod) shape() string {
	stems := maps.Clone(p.trusted)
	for key, value := range p.usable {
		if !stems.has(key, value) {
			stems[key] = stem(value, isGenerated)
		}
	}
	return stems.String()
}

// PeerKey is equal for the replicas and runs of a workload, as far as one pod shows that. It helps to number Connections.
func PeerKey(given LabelledPod, o SelectorOptions) string {
	p := newPod(given, o)
	if p.Name == "" {
		return p.usable.String()
	}
	return stem(p.Name, isSerial) + " " + p.application()
}
