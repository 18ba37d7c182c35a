package workload

import (
	"slices"
	"strings"
)

// ClusterDomain is the usual DNS domain of a cluster.
const ClusterDomain = "cluster.local"

// ServiceName is a DNS name of the form [POD.]SERVICE.NAMESPACE[.svc[.DOMAIN]]. Outside hosts have
// such names too, so only a known Service shows that the name belongs to the cluster.
type ServiceName struct {
	Pod       string
	Service   string
	Namespace string

	IsShort        bool // it lacks ".svc", which a pod's search list adds
	HasOtherDomain bool // it may be the name of another cluster's Service
}

// ParseServiceName takes a DNS name apart. A name of another form gives the zero value, which names no Service.
func ParseServiceName(name string) ServiceName {
	parsed := ServiceName{IsShort: true}
	name = strings.ToLower(strings.TrimSuffix(name, "."))

	// The last "svc" counts, because a namespace may have that name too.
	if i := strings.LastIndex(name+".", ".svc."); i >= 0 {
		parsed = ServiceName{HasOtherDomain: name[i:] != ".svc" && name[i:] != ".svc."+ClusterDomain}
		name = name[:i]
	}

	words := strings.Split(name, ".")
	if len(words) == 2 {
		words = slices.Insert(words, 0, "")
	}
	if len(words) != 3 {
		return ServiceName{}
	}

	parsed.Pod = words[0]
	parsed.Service = words[1]
	parsed.Namespace = words[2]
	return parsed
}

// Key returns NAMESPACE/SERVICE.
func (n ServiceName) Key() string { return n.Namespace + "/" + n.Service }

// Among returns the Service of this name in the usual domain, or nil.
func (n ServiceName) Among(services map[string]*Service) *Service {
	if n.HasOtherDomain {
		return nil
	}
	return services[n.Key()]
}

// Full returns the whole name in the usual domain.
func (n ServiceName) Full() string {
	return strings.TrimPrefix(n.Pod+"."+n.Service+"."+n.Namespace+".svc."+ClusterDomain, ".")
}

// LeadsToPods reports whether a Service selects its backends among the pods. It takes a nil receiver.
func (s *Service) LeadsToPods() bool {
	return s != nil && len(s.Selector) > 0 && s.ExternalName == ""
}
