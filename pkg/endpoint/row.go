package endpoint

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weirnet/weir/pkg/endpoint/id"
	"github.com/weirnet/weir/pkg/endpoint/regeneration"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/types"
)

// Pod names the Kubernetes pod behind an endpoint. All fields may be empty.
type Pod struct {
	Namespace string `json:"pod-namespace,omitempty"`
	Name      string `json:"pod-name,omitempty"`
	UID       string `json:"pod-uid,omitempty"`
}

// Known reports whether the pod has a name.
func (p Pod) Known() bool { return p.Name != "" }

// String prints namespace/name, or "" where the pod is not known.
func (p Pod) String() string {
	if !p.Known() {
		return ""
	}
	return id.PodName(p.Namespace, p.Name)
}

// Link describes the link and the addresses that the CNI plugin made for the endpoint. It
// never changes.
type Link struct {
	ContainerID        string     `json:"container-id,omitempty"`
	ContainerInterface string     `json:"container-interface,omitempty"` // name inside the pod
	Network            string     `json:"network,omitempty"`             // name of the CNI network; empty: not known, as in records of former builds
	NetNS              string     `json:"netns,omitempty"`               // path of the pod's network namespace as the runtime gave it
	HostInterface      string     `json:"host-interface,omitempty"`      // name of the host side of the pair
	IfIndex            int        `json:"host-ifindex,omitempty"`        // of the host side
	PeerIndex          int        `json:"peer-ifindex,omitempty"`        // of the other end, in the pod's namespace; 0: not known, as in records of former builds
	MAC                types.MAC  `json:"mac"`                           // of the pod's end, as it was made; see lxcmap.Config.MAC
	NodeMAC            types.MAC  `json:"node-mac"`                      // of the host side
	IPv4               netip.Addr `json:"ipv4"`
	IPv6               netip.Addr `json:"ipv6"`
	Pool               string     `json:"pool,omitempty"` // IPAM pool of the addresses
}

// Attachment is the key of the link: container id and interface name.
func (l Link) Attachment() string { return id.Attachment(l.ContainerID, l.ContainerInterface) }

// Addrs lists the addresses that are set, IPv4 first.
func (l Link) Addrs() []netip.Addr { return regeneration.Layout{IPv4: l.IPv4, IPv6: l.IPv6}.Addrs() }

// Spec is the request for the endpoint: that of the runtime when the endpoint was made,
// with later changes by operators. The record on disk has all of it.
type Spec struct {
	ID      uint16    `json:"id"`
	Created time.Time `json:"created"`
	BootID  string    `json:"boot-id,omitempty"` // boot in which the link was made; empty in records of older versions
	Link
	Pod Pod `json:"-"` // in the record its fields are among the others; see recordFile
	// RequestLabels are the labels that the runtime gave with the request, for pods
	// without a Pod object.
	RequestLabels map[string]string `json:"request-labels,omitempty"`
	// Standalone means that the runtime has no Pod objects. If there is an object with
	// the pod's name, it counts, but the agent does not wait for it.
	Standalone bool `json:"standalone,omitempty"`
	// AskedBandwidth are the limits that the runtime asked for with the endpoint.
	AskedBandwidth types.Bandwidth `json:"asked-bandwidth,omitzero"`
	// Running means that the pod ran before it got the endpoint, so the flows of its addresses are its own.
	Running bool `json:"-"`
	Settings
}

// Wish is the state that the agent wants in the kernel, computed from the Spec and from
// the Pod object. The record has it too, so that the next agent need not wait for the
// object.
type Wish struct {
	PodSeen    bool                     `json:"pod-seen,omitempty"` // the labels come from a Pod object, which may be gone
	Labels     labels.LabelArray        `json:"-"`                  // identity-relevant; nil: not known yet
	InfoLabels labels.LabelArray        `json:"-"`                  // the others
	NamedPorts policytypes.NamedPorts   `json:"-"`
	Identity   identity.NumericIdentity `json:"identity,omitempty"` // of Labels; 0: not allocated yet
	// Bandwidth holds the limits of the Pod object, or else those that the runtime asked
	// for. The kernel gets them when the row is published.
	Bandwidth types.Bandwidth `json:"bandwidth,omitzero"`
}

// Realized is the state that a build has put into the kernel. Of the state that an
// earlier agent left, only the slot is known.
type Realized struct {
	Layout *regeneration.Layout // nil: nothing, or not known after a restart
	// PrefixIdentities are the ones in the endpoint map, for IPv4 and IPv6.
	PrefixIdentities [2]identity.NumericIdentity
	Slot             uint32   // policy slot in force; 0: deny everything
	SlotGroup        string   // under which the slot is held
	KernelRevision   uint32   // written beside the slot by the build; changes of the ipcache raise it later
	KernelSettings   Settings // in force
	RealizedPolicy   map[policytypes.Key]policytypes.Entry
	PolicyRevision   uint64 // revision of the repository that the endpoint enforces
	LabelsInForce    uint64 // LabelRevision of the labels that it was built for
	Degraded         string // why the endpoint denies more than its policy although it is ready; empty otherwise
	Refused          string // why former programs run instead of the wanted ones; empty if the wanted ones run
}

// Row is an immutable snapshot of an endpoint: the request, the wanted state, the state
// in the kernel, and how far the work between them is. Slices and maps in it are never
// changed after publication, only replaced.
type Row struct {
	Seq      uint64 // grows with every published change
	State    regeneration.State
	Reason   string    // why the endpoint is not ready, or the last error; empty if there is none
	Failures uint32    // builds that failed under this agent
	Restored bool      // came from a record of an earlier agent and has not been built since
	building *Settings // settings of the running build; nil: no build runs

	LabelRevision      uint64 // grows with every change of Labels or NamedPorts
	NextPolicyRevision uint64 // newest revision that the endpoint knows of
	AffectedRevision   uint64 // newest revision that changes this endpoint's policy
	AttemptedRevision  uint64 // of the last build, also of one that failed
	// BandwidthProblem says which limit of the Pod object cannot be read; the former
	// limit then stays. Empty if all limits are readable.
	BandwidthProblem string

	Spec
	Wish
	Realized
}

// Built reports whether a build of this agent has put the endpoint into the kernel.
func (r *Row) Built() bool { return r.Layout != nil }

// Enforces reports whether a build of this agent has put a policy into force. Former
// programs may still run with it.
func (r *Row) Enforces() bool { return r.Built() || r.Refused != "" }

// SettingsInForce returns the settings in the kernel, or, if these are not known, the
// requested ones. Audit mode counts as in force from the request until it has left the
// kernel, because denied traffic may pass during all this time.
func (r *Row) SettingsInForce() Settings {
	s := r.Settings
	if r.Enforces() {
		s = r.KernelSettings
	}
	s.Audit = r.Settings.Audit || r.KernelSettings.Audit
	return s
}

// InSync reports whether the newest policy of the endpoint is in force.
func (r *Row) InSync() bool { return r.Enforces() && r.PolicyRevision >= r.AffectedRevision }

// readyFor reports whether the endpoint was built with the labels and the policy of the
// earlier row asked, or with newer ones. It does not matter if another build is needed by
// now.
func (r *Row) readyFor(asked *Row) bool {
	return r.State == regeneration.StateReady ||
		r.State.Alive() && r.Built() && r.LabelsInForce >= asked.LabelRevision && r.PolicyRevision >= asked.AffectedRevision
}

// Desired returns the layout that the kernel should have.
func (r *Row) Desired() regeneration.Layout {
	return regeneration.Layout{
		ID: r.ID, Identity: r.Identity, IfIndex: r.IfIndex,
		MAC: r.MAC, NodeMAC: r.NodeMAC, IPv4: r.IPv4, IPv6: r.IPv6,
	}
}

// PolicyGroup returns the name of the endpoint's group. The endpoints of a group have the
// same identity, named ports and mode, so they always have the same policy.
func (r *Row) PolicyGroup() string {
	ports := make([]string, 0, len(r.NamedPorts))
	for name, number := range r.NamedPorts {
		ports = append(ports, fmt.Sprintf(" %s=%d", name, number))
	}
	slices.Sort(ports)
	mode := ""
	if _, own := r.Enforcement.Own(); own {
		mode = " enforcement " + r.Enforcement.String()
	}
	return fmt.Sprint(uint32(r.Identity)) + mode + strings.Join(ports, "")
}

// Who returns the endpoint's name for messages.
func (r *Row) Who() string {
	if r.Pod.Known() {
		return fmt.Sprintf("endpoint %d (%s)", r.ID, r.Pod)
	}
	return fmt.Sprintf("endpoint %d", r.ID)
}

// Subject is the endpoint as policies see it.
func (r *Row) Subject() policy.Subject {
	return policy.Subject{Identity: r.Identity, Labels: r.Labels, NamedPorts: r.NamedPorts, Enforcement: r.Enforcement}
}
