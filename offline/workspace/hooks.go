package workspace

import (
	"fmt"

	"github.com/weirnet/weir/offline/chartalone"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source"
)

// MayBeAbsent reports whether the cluster can lack a policy, because it is a hook or its deployer skips it.
func MayBeAbsent(policy k8s.Object) bool {
	meta, ok := policy.Value.(interface {
		GetAnnotations() map[string]string
		GetLabels() map[string]string
	})
	return ok && chartalone.MayBeAbsent(meta.GetAnnotations(), meta.GetLabels())
}

func (s *Side) warnOfHooks(policies []k8s.Object) {
	if s.reader.options.Cluster != nil {
		return // the policies of a running cluster are installed
	}

	for _, policy := range policies {
		if MayBeAbsent(policy) {
			text := fmt.Sprintf("%s counts here, but by its annotations or labels the cluster may lack it; "+
				"see https://weirnet.github.io/weir/ci/#hooks", policy.Resource)
			s.Warn(source.Problem{File: s.Name(), Warning: true, Text: text})
		}
	}
}
