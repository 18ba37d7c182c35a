package labels

import "strings"

// ownedPrefix starts every key that only Weir may write.
const ownedPrefix = "io.cilium.k8s"

// Pod holds the data from which a pod's labels are derived.
type Pod struct {
	Namespace       string            // empty: the runtime knows none
	ServiceAccount  string            // empty: none
	Cluster         string            // empty: none
	Labels          map[string]string // as the pod's author wrote them
	NamespaceLabels map[string]string // of the Namespace object
}

// PodLabels derives a pod's full label set, before any Filter. All labels have
// the source k8s. A label of the pod's author is left out in two cases: Weir derives the
// key itself (io.kubernetes.pod.namespace, io.cilium.k8s*), or the key is not a valid
// Kubernetes label key because it starts with '$' or contains ':', '=', ';', a backslash
// or a control character. So a label on a pod can never replace its namespace, service
// account, cluster or a reserved label (CVE-2023-39347). Labels of the namespace appear
// as io.cilium.k8s.namespace.labels.<key>; NamespaceName is always among them, with the
// name of the namespace, because the API server always sets it so.
func PodLabels(p Pod) LabelArray {
	ls := make([]Label, 0, len(p.Labels)+len(p.NamespaceLabels)+4)
	for k, v := range p.Labels {
		if k != KeyPodNamespace && !strings.HasPrefix(k, ownedPrefix) && plausibleKey(k) {
			ls = append(ls, Label{SourceK8s, k, v})
		}
	}
	for k, v := range p.NamespaceLabels {
		if k != NamespaceName && plausibleKey(k) {
			ls = append(ls, Label{SourceK8s, KeyNamespaceLabels + "." + k, v})
		}
	}
	for _, l := range []Label{
		{SourceK8s, KeyNamespaceName, p.Namespace}, {SourceK8s, KeyCluster, p.Cluster},
		{SourceK8s, KeyServiceAccount, p.ServiceAccount}, {SourceK8s, KeyPodNamespace, p.Namespace},
	} {
		if l.Value != "" {
			ls = append(ls, l)
		}
	}
	return NewLabelArray(ls...)
}

// WithNamespaceName returns a pod's set with the label NamespaceName of its namespace.
// Sets that older versions derived lack this label.
func WithNamespaceName(a LabelArray) LabelArray {
	ns, _ := a.Get(SourceK8s, KeyPodNamespace)
	if have, _ := a.Get(SourceK8s, KeyNamespaceName); have == ns {
		return a
	}
	return a.With(Label{SourceK8s, KeyNamespaceName, ns})
}

func plausibleKey(k string) bool {
	return k != "" && k[0] != '$' && !strings.ContainsFunc(k, func(r rune) bool {
		return r <= ' ' || r == 0x7f || strings.ContainsRune(`:=;\`, r)
	})
}

// ReleaseKeys returns the keys of well-known labels whose values differ between the
// releases, runs or replicas of one workload.
func ReleaseKeys() []string {
	return []string{
		"app.kubernetes.io/version", "helm.sh/chart", "chart",
		"pod-template-hash", "rollouts-pod-template-hash", "pod-template-generation", "controller-revision-hash",
		"statefulset.kubernetes.io/pod-name", "apps.kubernetes.io/pod-index",
		"controller-uid", "batch.kubernetes.io/controller-uid", "batch.kubernetes.io/job-completion-index",
		"service.istio.io/canonical-revision", "skaffold.dev/run-id",
	}
}
