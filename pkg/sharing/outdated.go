package sharing

import (
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/pkg/workload"
)

// relabelling is a change of a Pod object that the pod's entry in the store does not have yet.
//
// An entry overrides the Pod object, but its node may be stopped, or unable to write. Neither of the
// two says which is newer, and they may differ for good if the nodes filter labels differently.
// So an entry counts as outdated only if it has labels that this node saw the object give up.
type relabelling struct {
	uid    string
	former []string  // names of the sets that the object has had
	due    time.Time // then the entry yields to the object
}

// PodRelabelled takes note that the identity labels of a Pod object on another node have changed.
func (s *Sharing) PodRelabelled(pod *workload.Pod, from, to labels.LabelArray) {
	left, now := store.SetName(from), store.SetName(to)
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, a := range pod.IPs {
		resource := resourceOf(store.Key{Node: pod.Node, Address: a})
		r := s.remotes[resource]
		if r == nil || r.labels == nil || pod.UID == "" || r.uid() != pod.UID {
			continue
		}

		change := s.relabelled[resource]
		if change == nil {
			change = &relabelling{uid: pod.UID, due: time.Now().Add(numberWait)}
			s.relabelled[resource] = change
		}
		change.former = append(slices.DeleteFunc(change.former, func(name string) bool { return name == now }), left)
		s.review(resource)
	}
}

// isOutdated reports whether an entry must yield to its Pod object. It forgets a relabelling that
// the entry has caught up with. r is nil for a removed entry. s.mu is held.
func (s *Sharing) isOutdated(resource string, r *remote) bool {
	change := s.relabelled[resource]
	if change == nil {
		return false
	}
	if r == nil || r.labels == nil || r.uid() != change.uid || !slices.Contains(change.former, r.labels.name) {
		delete(s.relabelled, resource)
		return false
	}
	return !time.Now().Before(change.due)
}

// review lets an entry yield to its Pod object, or count again. s.mu is held.
func (s *Sharing) review(resource string) {
	if r := s.remotes[resource]; s.isOutdated(resource, r) != r.outdated {
		s.set(resource, new(*r))
	}
}

// reviewRelabelled lets the entries yield whose time is over.
func (s *Sharing) reviewRelabelled() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for resource := range s.relabelled {
		s.review(resource)
	}
}
