package budget

import "github.com/weirnet/weir/pkg/policy/types"

// Reported is the value of each Key in spec.policies of a WeirNode.
const Reported = "closed"

// mostNames bounds the keys of one namespace, so that its policies cannot make a WeirNode too large to be written.
const mostNames = 32

// Key names a closed policy in spec.policies of a WeirNode. Without a name it stands for all of that kind in the namespace.
func Key(kind, namespace, name string) string { return kind + "/" + namespace + "/" + name }

// Report returns the entries of spec.policies for some closed policies.
func Report(closed Objects) map[string]string {
	byNamespace := map[string][]types.Resource{}
	for _, policies := range closed {
		r := policies[0].Resource
		key := Key(r.Kind, r.Namespace, "")
		byNamespace[key] = append(byNamespace[key], r)
	}

	report := map[string]string{}
	for key, resources := range byNamespace {
		if len(resources) > mostNames {
			report[key] = Reported
			continue
		}
		for _, r := range resources {
			report[Key(r.Kind, r.Namespace, r.Name)] = Reported
		}
	}
	return report
}

// Names reports whether a Report has a policy.
func Names(report map[string]string, kind, namespace, name string) bool {
	return report[Key(kind, namespace, name)] == Reported || report[Key(kind, namespace, "")] == Reported
}
