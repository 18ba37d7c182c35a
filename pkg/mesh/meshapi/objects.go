package meshapi

import (
	"net/netip"
	"strings"

	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

const mcsGroup = "multicluster.x-k8s.io"

// IsPeer reports whether a document is a WeirPeer.
func IsPeer(d k8s.Document) bool { return d.Group() == "weir.net" && d.Kind == "WeirPeer" }

// IsExport reports whether a document is a ServiceExport.
func IsExport(d k8s.Document) bool {
	return d.Group() == mcsGroup && d.Kind == "ServiceExport"
}

// IsKnown reports whether a document is one of those, or a ServiceImport. None of them makes pods.
func IsKnown(d k8s.Document) bool {
	return IsPeer(d) || IsExport(d) || (d.Group() == mcsGroup && d.Kind == "ServiceImport")
}

// IsService reports whether a document is a Service.
func IsService(d k8s.Document) bool { return d.APIVersion == "v1" && d.Kind == k8s.KindService }

// PeerVerdicts is what a WeirPeer says about verdicts.
type PeerVerdicts struct {
	Name     string
	KnownAs  string // what the peer calls this cluster, if the object comes from an API server
	JoinedAs string // the same, as the join has noted it
	PodCIDRs []netip.Prefix
}

// PeerOf reads a WeirPeer.
func PeerOf(d k8s.Document) PeerVerdicts {
	var object struct {
		k8s.Partial
		Spec struct {
			k8s.Partial
			PodCIDRs []string `json:"podCIDRs"`
		} `json:"spec"`
		Status struct {
			k8s.Partial
			KnownAs string `json:"knownAs"`
		} `json:"status"`
	}
	_ = d.Decode(&object) // see the package's comment

	p := PeerVerdicts{Name: d.Name, KnownAs: object.Status.KnownAs, JoinedAs: annotationsOf(d)[mesh.PeerAnnotation]}
	for _, text := range object.Spec.PodCIDRs {
		if prefix, err := netip.ParsePrefix(text); err == nil {
			p.PodCIDRs = append(p.PodCIDRs, prefix.Masked())
		}
	}
	return p
}

// Sharing says whether a Service with these annotations has the backends of its namesakes, and whether they have its own.
func Sharing(annotations map[string]string) (global, shared bool) {
	value := func(otherwise string, spellings ...string) string {
		for _, key := range spellings {
			if text, ok := annotations[key]; ok {
				return strings.ToLower(text)
			}
		}
		return otherwise
	}

	global = value("", "service.cilium.io/global", "io.cilium/global-service") == "true"
	return global, global && value("true", "service.cilium.io/shared", "io.cilium/shared-service") == "true"
}

// SharingOf is Sharing for the document of a Service. Both results are false for any other document.
func SharingOf(d k8s.Document) (global, shared bool) {
	if !IsService(d) {
		return false, false
	}
	return Sharing(annotationsOf(d))
}

func annotationsOf(d k8s.Document) map[string]string {
	var object struct {
		k8s.Partial
		Metadata struct {
			k8s.Partial
			Annotations map[string]string `json:"annotations"`
		} `json:"metadata"`
	}
	_ = d.Decode(&object) // see the package's comment
	return object.Metadata.Annotations
}
