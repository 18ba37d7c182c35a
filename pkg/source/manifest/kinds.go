package manifest

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/kinds"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/util/spell"
)

// The kinds of workloads: objects with a pod template.
const (
	KindDeployment  = "Deployment"
	KindStatefulSet = "StatefulSet"
	KindDaemonSet   = "DaemonSet"
	KindReplicaSet  = "ReplicaSet"
	KindJob         = "Job"
	KindCronJob     = "CronJob"
	KindController  = "ReplicationController"
)

// IsWorkload reports whether an object is of one of these kinds. It also accepts the former
// API versions, whose pod templates are the same.
func IsWorkload(d k8s.Document) bool {
	switch d.Kind {
	case KindDeployment, KindStatefulSet, KindDaemonSet, KindReplicaSet:
		return slices.Contains([]string{"apps/v1", "apps/v1beta1", "apps/v1beta2", "extensions/v1beta1"}, d.APIVersion)
	case KindJob, KindCronJob:
		return d.APIVersion == "batch/v1" || d.APIVersion == "batch/v1beta1"
	}
	return d.Kind == KindController && d.APIVersion == "v1"
}

// readKinds holds the apiVersion of each kind that is read, apart from policies and tests.
var readKinds = func() map[string]string {
	read := map[string]string{
		KindDeployment: "apps/v1", KindStatefulSet: "apps/v1", KindDaemonSet: "apps/v1", KindReplicaSet: "apps/v1",
		KindJob: "batch/v1", KindCronJob: "batch/v1", KindController: "v1",
	}
	for _, k := range kinds.All {
		if !k.IsPolicy() {
			read[k.Name] = k.APIVersion(k.Versions[0])
		}
	}
	return read
}()

// harmlessKinds lists, by API group, well-known kinds that change no verdict.
var harmlessKinds = map[string][]string{
	"": {"ConfigMap", "Secret", "ServiceAccount", "PersistentVolume", "PersistentVolumeClaim", "LimitRange", "ResourceQuota",
		"Event", "PodTemplate", "Binding", "ComponentStatus"},
	"admissionregistration.k8s.io": {"MutatingWebhookConfiguration", "ValidatingWebhookConfiguration", "ValidatingAdmissionPolicy", "ValidatingAdmissionPolicyBinding", "MutatingAdmissionPolicy", "MutatingAdmissionPolicyBinding"},
	"apiextensions.k8s.io":         {"CustomResourceDefinition"},
	"apiregistration.k8s.io":       {"APIService"},
	"apps":                         {"ControllerRevision"},
	"argoproj.io":                  {"Application", "ApplicationSet", "AppProject"},
	"autoscaling":                  {"HorizontalPodAutoscaler"},
	"autoscaling.k8s.io":           {"VerticalPodAutoscaler"},
	"bitnami.com":                  {"SealedSecret"},
	"cert-manager.io":              {"Certificate", "CertificateRequest", "Issuer", "ClusterIssuer"},
	"certificates.k8s.io":          {"CertificateSigningRequest"},
	"coordination.k8s.io":          {"Lease"},
	"events.k8s.io":                {"Event"},
	"extensions":                   {"Ingress"},
	"external-secrets.io":          {"ExternalSecret", "SecretStore", "ClusterSecretStore"},
	"flowcontrol.apiserver.k8s.io": {"FlowSchema", "PriorityLevelConfiguration"},
	"gateway.networking.k8s.io":    {"GatewayClass", "Gateway", "ListenerSet", "HTTPRoute", "GRPCRoute", "TLSRoute", "TCPRoute", "UDPRoute", "ReferenceGrant", "BackendTLSPolicy"},
	"keda.sh":                      {"ScaledObject", "TriggerAuthentication"},
	"monitoring.coreos.com":        {"ServiceMonitor", "PodMonitor", "Probe", "PrometheusRule", "ScrapeConfig", "AlertmanagerConfig"},
	"networking.istio.io":          {"Gateway", "VirtualService", "DestinationRule", "ServiceEntry"},
	"networking.k8s.io":            {"Ingress", "IngressClass", "IPAddress"},
	"node.k8s.io":                  {"RuntimeClass"},
	"policy":                       {"PodDisruptionBudget"},
	"rbac.authorization.k8s.io":    {"Role", "RoleBinding", "ClusterRole", "ClusterRoleBinding"},
	"resource.k8s.io":              {"DeviceClass", "ResourceClaim", "ResourceClaimTemplate", "ResourceSlice"},
	"route.openshift.io":           {"Route"},
	"scheduling.k8s.io":            {"PriorityClass"},
	"snapshot.storage.k8s.io":      {"VolumeSnapshot", "VolumeSnapshotClass", "VolumeSnapshotContent"},
	"storage.k8s.io":               {"StorageClass", "CSIDriver", "CSINode", "CSIStorageCapacity", "VolumeAttachment", "VolumeAttributesClass"},

	"cilium.io": {"CiliumLoadBalancerIPPool", "CiliumL2AnnouncementPolicy", "CiliumBGPPeeringPolicy", "CiliumBGPClusterConfig", "CiliumBGPPeerConfig",
		"CiliumBGPAdvertisement", "CiliumBGPNodeConfigOverride", "CiliumPodIPPool", "CiliumNodeConfig", "CiliumGatewayClassConfig", "TracingPolicy", "TracingPolicyNamespaced"},
}

// harmlessGroups are API groups of which no kind creates pods or changes a verdict, although many are called policies.
var harmlessGroups = []string{"audit.k8s.io", "kyverno.io", "policies.kyverno.io", "policy.cert-manager.io", "policy.sigstore.dev", "metallb.io",
	"image.toolkit.fluxcd.io", "notification.toolkit.fluxcd.io", "source.toolkit.fluxcd.io", "source.extensions.fluxcd.io"}

// policyGroups are the API groups of the policies that an agent enforces.
var policyGroups = []string{kinds.NetworkingGroup, kinds.PolicyGroup, kinds.CiliumGroup}

// isPolicyGroup reports whether the objects of an API group may allow or deny traffic.
func isPolicyGroup(group string) bool {
	return slices.Contains(policyGroups, group) || k8s.IsGroupOfOtherPlugin(group)
}

// shortNames holds the kinds of policies by their short names in kubectl.
var shortNames = map[string]string{"netpol": "NetworkPolicy", "cnp": "CiliumNetworkPolicy", "ccnp": "CiliumClusterwideNetworkPolicy"}

// Skipped counts the objects of one kind that were not read.
type Skipped struct {
	Kind, APIVersion string
	Count            int
	First            objects.Place
	Unknown          bool // the kind is not known to be harmless, so there is a warning
}

// Skip counts an object that is not read.
func (c *Contents) Skip(d k8s.Document, unknown bool) {
	c.Skipped.Add(Skipped{d.Kind, d.APIVersion, 1, objects.Place{File: d.File, Line: d.Line}, unknown})
}

// IsHarmlessKind reports whether a kind is known to make no pods and to be no policy.
func IsHarmlessKind(group, kind string) bool {
	return slices.Contains(harmlessKinds[group], kind) || slices.Contains(harmlessGroups, group)
}

// IsHarmless reports whether an agent skips an object without a warning. It does not skip the rules of
// Kyverno that make policies in this way.
func IsHarmless(d k8s.Document) bool {
	if IsWorkload(d) || slices.Contains(harmlessKinds[d.Group()], d.Kind) {
		return true
	}
	if !slices.Contains(harmlessGroups, d.Group()) || MayDecideVerdicts(d) {
		return false
	}
	text, err := d.Text()
	lower := strings.ToLower(string(text))
	return err == nil && (!strings.Contains(lower, "networkpolic") || !strings.Contains(lower, "generate") && !strings.Contains(lower, "mutat"))
}

// MayDecideVerdicts reports whether an unknown kind of a repository may be a network policy, or
// a misspelling of a kind that is read.
func MayDecideVerdicts(d k8s.Document) bool {
	_, read := readKinds[d.Kind]
	return read ||
		isPolicyGroup(d.Group()) ||
		d.Group() == "apps" ||
		shortNames[d.Kind] != "" ||
		strings.Contains(strings.ToLower(d.Kind), "networkpolic") ||
		spell.Near(d.Kind, append(k8s.Kinds(), k8s.KindTest)) != ""
}

// Refusal says why an object of an unknown kind must not be skipped, which could hide a policy or a
// typing mistake; nil if it may. leave tells the user how to leave the object out on purpose.
func Refusal(d k8s.Document, leave string) error {
	group := d.Group()
	builtIn := !strings.Contains(group, ".") // the group of a custom resource has a dot
	version, read := readKinds[d.Kind]
	if read && (builtIn || spell.Near(group, []string{k8s.Document{APIVersion: version}.Group()}) != "") {
		return objects.Problem(d, "apiVersion", fmt.Sprintf("%q is not known for this kind; give %s", d.APIVersion, version))
	}
	known := slices.Concat(k8s.Kinds(), []string{k8s.KindTest}, slices.Sorted(maps.Keys(readKinds)), harmlessKinds[group])
	near := cmp.Or(shortNames[d.Kind], spell.Near(d.Kind, known))
	switch {
	case group == "kustomize.config.k8s.io":
		return objects.Problem(d, "kind", "is an input of kustomize, not an object; use the output of: kubectl kustomize "+filepath.Dir(d.File))
	case near != "" && near != d.Kind:
		return objects.Problem(d, "kind", fmt.Sprintf("%q is not known; did you mean %s? If not, %s", d.Kind, near, leave))
	case isPolicyGroup(group) || strings.Contains(strings.ToLower(d.Kind), "polic"):
		return objects.Problem(d, "kind", fmt.Sprintf("%s (%s) is not supported and may affect traffic; rewrite it as a Kubernetes NetworkPolicy or a CiliumNetworkPolicy if possible, or %s", d.Kind, d.APIVersion, leave))
	case d.Kind == "Endpoints" && group == "": // a deny rule may refer to its Service
		return objects.Problem(d, "kind", "Endpoints (v1) is not supported; write its addresses as an EndpointSlice, or "+leave)
	case builtIn:
		return objects.Problem(d, "kind", fmt.Sprintf("%q is not a kind of %s; correct kind or apiVersion, or %s", d.Kind, d.APIVersion, leave))
	case d.Name == "": // a file that was cut off may end like this
		return objects.Problem(d, "metadata.name", "is missing, and the kind is not known; complete the object, or "+leave)
	}
	return nil
}

// Skips holds the skipped objects by kind and apiVersion.
type Skips map[string]Skipped

// Add counts more objects of a kind.
func (s *Skips) Add(more Skipped) {
	if *s == nil {
		*s = Skips{}
	}
	key := more.Kind + " " + more.APIVersion
	if was, ok := (*s)[key]; ok {
		more.Count, more.First = more.Count+was.Count, was.First
	}
	(*s)[key] = more
}

// SumSkipped adds up the skipped objects of files, which come in the order of their names. The result is sorted by kind.
func SumSkipped(files []Skips) (out []Skipped) {
	var all Skips
	for _, skips := range files {
		for _, s := range skips {
			all.Add(s)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(all)) {
		out = append(out, all[key])
	}
	return out
}

// IsMeshPolicy reports whether the kind is a policy of a service mesh.
func (s Skipped) IsMeshPolicy() bool {
	return slices.Contains([]string{"security.istio.io", "policy.linkerd.io"}, k8s.Document{APIVersion: s.APIVersion}.Group())
}

// UnknownKinds returns one warning for each skipped kind that is not known to be harmless.
func UnknownKinds(skipped []Skipped) (out []source.Problem) {
	for _, s := range skipped {
		if !s.Unknown {
			continue
		}
		if s.IsMeshPolicy() {
			out = append(out, source.Problem{File: s.First.File, Line: s.First.Line, Field: "kind", Warning: true,
				Text: fmt.Sprintf("%s (%s) belongs to a service mesh, whose rules are not judged; they may still deny what Weir allows, and an agent refuses a file that has one", s.Kind, s.APIVersion)})
			continue
		}
		if s.Kind == egress.Kind {
			out = append(out, source.Problem{File: s.First.File, Line: s.First.Line, Field: "kind", Warning: true, Text: s.Kind + " " + GatewayOff})
			continue
		}
		next := "if this kind creates pods, add a Pod with their labels"
		if s.Kind == "Endpoints" {
			next = "if the Service has no selector, write its addresses as an EndpointSlice"
		}
		out = append(out, source.Problem{File: s.First.File, Line: s.First.Line, Field: "kind", Warning: true,
			Text: fmt.Sprintf("%s (%s) is not known, %s skipped; %s", s.Kind, s.APIVersion, spell.Count(s.Count, "object"), next)})
	}
	return out
}
