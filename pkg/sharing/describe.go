package sharing

import (
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/pkg/workload"
)

// mostLabelBytes limits a description, so that the labels of one pod cannot make the entries of its
// node too large to be written. The operator publishes the pods without a description.
const mostLabelBytes = 4 << 10

// describes reports whether the entries of this node get an Object. s.mu is not held.
func (s *Sharing) describes() bool { return s.cfg.Describe && s.cfg.Store.Status().TakesObjects }

// objectOf returns the Object for the entry of a row, or nil. s.mu is held.
func (s *Sharing) objectOf(r *endpoint.Row, key store.Key) *workload.Pod {
	pod, _, found := s.cfg.Tables.Pod(s.cfg.Tables.DB.ReadTxn(), r.Pod.Namespace, r.Pod.Name)
	if !found || pod.UID != r.Pod.UID {
		if former := s.written[key]; former.UID == r.Pod.UID { // the object often goes before the endpoint
			return former.Object
		}
		return nil
	}

	size := 0
	for _, l := range pod.Labels {
		size += len(l.Key) + len(l.Value)
	}
	if size > mostLabelBytes {
		return nil
	}
	return &workload.Pod{Workload: pod.Workload, Labels: pod.Labels, ServiceAccount: pod.ServiceAccount}
}

// withoutNumbers returns the endpoints of Pods that run, but are not among the numbered ones.
func withoutNumbers(running, numbered map[store.Key]store.Endpoint) (out []store.Endpoint) {
	for key, e := range running {
		if _, isNumbered := numbered[key]; !isNumbered && e.UID != "" {
			out = append(out, e)
		}
	}
	return out
}
