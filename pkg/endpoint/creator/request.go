package creator

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/id"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/types"
)

// Request asks for one endpoint.
type Request struct {
	ContainerID        string
	ContainerInterface string
	Network            string // name of the CNI network; may be empty
	NetNS              string // path; may be empty
	HostInterface      string
	HostIfIndex        int
	PeerIndex          int       // of the pod's end; 0: not known
	MAC                types.MAC // inside the pod
	HostMAC            types.MAC // host side
	IPv4               netip.Addr
	IPv6               netip.Addr // at least one of the two
	LeaseID            string     // lease of the addresses, which will be confirmed; empty: the addresses are leased now
	PodNamespace       string     // empty: the namespace in the labels, or the configured one
	PodName            string
	PodUID             string
	// Labels replace those of the Pod object if there is none. nil: the runtime gave no
	// labels.
	Labels map[string]string
	// Standalone means that the runtime has no Pod objects, so the agent does not wait
	// for one.
	Standalone bool
	// Bandwidth holds the limits that the runtime asks for.
	Bandwidth types.Bandwidth
	// Wait makes Create return only when the endpoint is ready.
	Wait bool
	// Chained means that the link and the addresses belong to another plugin.
	Chained bool
	// Running means that the pod has connections already; see endpoint.Spec.
	Running bool
	// Audit is the first value of the endpoint's setting.
	Audit bool
}

// Attachment returns the key of the attachment: container:interface.
func (r *Request) Attachment() string { return id.Attachment(r.ContainerID, r.ContainerInterface) }

// containerID is the form of a container id in the CNI spec 1.1, section "Parameters".
var containerID = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9_.\-]*$`)

// Validate checks the values of the request. The error is an *v1.Error with the name of
// the field in the API.
func (r *Request) Validate() error {
	if !containerID.MatchString(r.ContainerID) {
		return Invalid("containerId", "%q does not fit the CNI specification (letters, digits, and _ . - after the first character)", r.ContainerID)
	}
	for _, n := range []struct{ field, name string }{{"interface.containerName", r.ContainerInterface}, {"interface.hostName", r.HostInterface}} {
		if err := checkIfName(n.name); err != nil {
			return Invalid(n.field, "%w", err)
		}
	}
	if r.HostIfIndex <= 0 {
		return Invalid("interface.hostIndex", "%d is not an interface index", r.HostIfIndex)
	}
	for _, m := range []struct {
		field string
		mac   types.MAC
	}{{"interface.mac", r.MAC}, {"interface.hostMac", r.HostMAC}} {
		if m.mac.IsZero() || m.mac[0]&1 != 0 {
			return Invalid(m.field, "%q is not the MAC address of a single interface", m.mac)
		}
	}
	for _, a := range []struct {
		field string
		addr  netip.Addr
		four  bool
	}{{"addressing.ipv4", r.IPv4, true}, {"addressing.ipv6", r.IPv6, false}} {
		if err := checkAddr(a.addr, a.four); err != nil {
			return Invalid(a.field, "%w", err)
		}
	}
	if !r.IPv4.IsValid() && !r.IPv6.IsValid() {
		return Invalid("addressing", "has neither an IPv4 nor an IPv6 address")
	}
	if strings.Contains(r.PodName, "/") || strings.Contains(r.PodNamespace, "/") {
		return Invalid("pod", "name %q or namespace %q contains a slash", r.PodName, r.PodNamespace)
	}
	for name, l := range map[string]types.Limit{"ingress": r.Bandwidth.Ingress, "egress": r.Bandwidth.Egress} {
		if field, err := l.Check(); err != nil {
			return Invalid("bandwidth."+name+field, "%w", err)
		}
	}
	return r.checkLabels()
}

func (r *Request) checkLabels() error {
	for k := range r.Labels {
		if k == "" || strings.HasPrefix(k, labels.SourceReserved+":") {
			return Invalid("labels", "%q is not a label that a workload may have", k)
		}
	}
	if ns, given := r.Labels[labels.KeyPodNamespace]; given {
		if problems := validation.IsDNS1123Label(ns); len(problems) > 0 {
			return Invalid("labels", "%s: %q is not a valid namespace name: %s", labels.KeyPodNamespace, ns, problems[0])
		}
	}
	return nil
}

// Invalid returns the error for a field that the caller must correct.
func Invalid(field, format string, args ...any) error {
	return v1.Errorf(v1.CodeInvalid, "correct the field and send the request again", "field "+field+": "+format, args...)
}

// checkIfName applies the kernel's rule for interface names (dev_valid_name).
func checkIfName(s string) error {
	switch {
	case s == "" || len(s) > 15:
		return fmt.Errorf("interface name %q must have 1 to 15 bytes", s)
	case s == "." || s == "..", strings.ContainsAny(s, "/: \t\n\v\f\r"):
		return fmt.Errorf("interface name %q has a character that the kernel refuses", s)
	}
	return nil
}

// checkAddr refuses addresses that no pod may have. The zero Addr means that there is no
// address.
func checkAddr(a netip.Addr, four bool) error {
	switch {
	case !a.IsValid():
		return nil
	case a.Is4() != four || a.Is4In6():
		return fmt.Errorf("%s is of the wrong family", a)
	case a.Zone() != "", a.IsUnspecified(), a.IsMulticast(), a.IsLoopback(), a.IsLinkLocalUnicast():
		return fmt.Errorf("%s is not an address that a pod may have", a)
	}
	return nil
}

func (r *Request) spec() endpoint.Spec {
	return endpoint.Spec{
		Link: endpoint.Link{
			ContainerID: r.ContainerID, ContainerInterface: r.ContainerInterface, Network: r.Network, NetNS: r.NetNS,
			HostInterface: r.HostInterface, IfIndex: r.HostIfIndex, PeerIndex: r.PeerIndex, MAC: r.MAC, NodeMAC: r.HostMAC,
			IPv4: r.IPv4, IPv6: r.IPv6,
		},
		Pod:            endpoint.Pod{Namespace: r.PodNamespace, Name: r.PodName, UID: r.PodUID},
		RequestLabels:  r.Labels,
		Standalone:     r.Standalone,
		AskedBandwidth: r.Bandwidth,
		Running:        r.Running,
		Settings:       endpoint.Settings{Audit: r.Audit},
	}
}
