package k8s

import (
	"github.com/weirnet/weir/pkg/policy/learning"
	"github.com/weirnet/weir/pkg/policy/types"
)

// markLearning gives the policy of "weir policy learn" the meaning that package learning describes.
func (t *translator) markLearning(policies []*types.Policy, annotations map[string]string) {
	deadline, err := learning.Deadline(t.object.Kind, t.object.Name, annotations)
	if err != nil {
		t.fail("metadata.annotations["+learning.Annotation+"]", "%v", err)
	}
	if deadline.IsZero() {
		return
	}

	for _, p := range policies {
		p.Expires = deadline
		for _, r := range p.Rules {
			for _, peer := range r.Peers {
				if peer.CIDR != nil && r.Direction == types.Egress {
					peer.CIDR.Pods = true
				}
			}
		}
	}
}
