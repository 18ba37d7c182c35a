package restorer

import (
	"cmp"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/loader"
	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/id"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/maps/ipcachemap"
	"github.com/weirnet/weir/pkg/maps/lxcmap"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/util/atomicfile"
)

// endpointMap is lxcmap.Map.
type endpointMap interface {
	Dump() (map[netip.Addr]lxcmap.Info, error)
}

// addressMap is ipcachemap.Map.
type addressMap interface {
	Dump() (map[netip.Prefix]ipcachemap.Entry, error)
}

// words is lxcmap.Config.
type words interface {
	Flags(id uint16) (lxcmap.Flags, error)
	MAC(id uint16) (types.MAC, error)
}

// limits is bandwidthmap.Map.
type limits interface {
	Limits(id uint16) (types.Bandwidth, error)
}

// routes is route.Table.
type routes interface{ List() ([]route.Route, error) }

// SurveyConfig holds the sources of a survey. All fields except Owner are required.
type SurveyConfig struct {
	Logger    *slog.Logger
	StateDir  string // of the endpoints' records
	BootID    string
	Links     func() ([]link.Host, error)
	Attached  func(ifindex int) (attach.Attached, error)
	Running   func(program uint32) (loader.Endpoint, error) // the endpoint for which a program was loaded
	Endpoints endpointMap
	Addresses addressMap
	Words     words
	Limits    limits
	Routes    routes
	// Owner returns the attachment and the pod (namespace/name) to which an address is
	// leased. It is used for links of older versions, which have no mark. It may be nil.
	Owner func(netip.Addr) (attachment, pod string)
}

// Orphan is a link of Weir for which no endpoint can be made.
type Orphan struct {
	Link   link.Host
	Number uint16 // 0: not known
	Addrs  []netip.Addr
	Reason string
}

// Survey is what TakeSurvey found.
type Survey struct {
	Records []endpoint.Record // by number, including records made from the kernel
	Bad     []*atomicfile.Damage
	Orphans []Orphan
	// Unsure means that there may be links of Weir whose number is not known. They may
	// use numbers and slots that no endpoint has.
	Unsure bool
	// Busy lists the identities of all links, even if their labels are not known or no
	// map has them. Nobody else may get these numbers.
	Busy []identity.NumericIdentity

	// A Survey lives as long as the agent, so it keeps only these parts of the ipcache.
	prefixes  map[netip.Prefix]ipcachemap.Entry     // those with a prefix identity of this node
	addresses map[[16]byte]identity.NumericIdentity // single ones
}

// keepPrefixes notes what Identities and IdentityAt need.
func (s *Survey) keepPrefixes(all map[netip.Prefix]ipcachemap.Entry) {
	s.prefixes = map[netip.Prefix]ipcachemap.Entry{}
	s.addresses = make(map[[16]byte]identity.NumericIdentity, len(all))
	for p, e := range all {
		if identity.NumericIdentity(e.PrefixIdentity).IsLocal() {
			s.prefixes[p] = e
		}
		if p.IsSingleIP() {
			s.addresses[p.Addr().As16()] = identity.NumericIdentity(e.Identity)
		}
	}
}

// TakeSurvey looks at records and kernel. The error says that the records could not be
// listed at all.
func TakeSurvey(cfg SurveyConfig) (*Survey, error) {
	s := &Survey{}
	var err error
	if s.Records, s.Bad, err = endpoint.ReadAll(cfg.StateDir, cfg.BootID); err != nil {
		return nil, err
	}
	k := look(cfg)
	s.setDuplicatesAside(k)
	for _, b := range s.Bad {
		cfg.Logger.Error("Endpoint record set aside", "error", b)
	}
	s.keepPrefixes(k.prefixes)
	s.Unsure = k.unlisted
	numbers, links := map[uint16]bool{}, map[int]bool{}
	for _, r := range s.Records {
		numbers[r.ID], links[r.IfIndex] = true, true
		s.Busy = append(s.Busy, r.Identity)
	}
	for _, h := range k.links {
		if links[h.Index] {
			continue
		}
		rec, why := k.record(h)
		s.Busy = append(s.Busy, rec.Identity)
		switch {
		case why == "" && numbers[rec.ID]:
			why = fmt.Sprintf("its number %d belongs to another endpoint", rec.ID)
		case why == "":
			numbers[rec.ID] = true
			s.Records = append(s.Records, endpoint.MadeRecord(rec))
			cfg.Logger.Warn("An endpoint has no usable record; a new record is made from the kernel", "endpoint", rec.ID, "interface", h.Name, "pod", rec.Pod.String())
			continue
		case !k.runs(h.Index):
			continue // left by an ADD that made no endpoint: the link is closed, and the next ADD or DEL removes it
		}
		cfg.Logger.Error("No endpoint can be made for the link of a pod; the link stays as it is", "interface", h.Name, "reason", why)
		s.Orphans = append(s.Orphans, Orphan{h, rec.ID, rec.Addrs(), why})
		s.Unsure = s.Unsure || rec.ID == 0
	}
	slices.SortFunc(s.Records, func(a, b endpoint.Record) int { return int(a.ID) - int(b.ID) })
	return s, nil
}

// kernel holds the state that was read from the kernel.
type kernel struct {
	cfg      SurveyConfig
	links    []link.Host
	unlisted bool                               // links could not be listed
	entries  map[int]map[netip.Addr]lxcmap.Info // by interface
	prefixes map[netip.Prefix]ipcachemap.Entry
	routes   map[int][]netip.Addr
}

func look(cfg SurveyConfig) *kernel {
	k := &kernel{cfg: cfg, entries: map[int]map[netip.Addr]lxcmap.Info{}, routes: map[int][]netip.Addr{}}
	failed := func(what string, err error) {
		if err != nil {
			cfg.Logger.Error("Cannot read all state of endpoints from the kernel", "what", what, "error", err)
		}
	}
	all, err := cfg.Endpoints.Dump()
	failed("endpoint map", err)
	for a, i := range all {
		if k.entries[int(i.IfIndex)] == nil {
			k.entries[int(i.IfIndex)] = map[netip.Addr]lxcmap.Info{}
		}
		k.entries[int(i.IfIndex)][a] = i
	}
	k.prefixes, err = cfg.Addresses.Dump()
	failed("ipcache", err)
	list, err := cfg.Routes.List()
	failed("routes", err)
	for _, r := range list {
		k.routes[r.IfIndex] = append(k.routes[r.IfIndex], r.Addr)
	}
	links, err := cfg.Links()
	failed("links", err)
	k.unlisted = err != nil
	for _, h := range links {
		if h.Marked || len(k.entries[h.Index]) > 0 || k.runs(h.Index) {
			k.links = append(k.links, h)
		}
	}
	return k
}

// runs reports whether programs of Weir run on a link.
func (k *kernel) runs(ifindex int) bool {
	a, err := k.cfg.Attached(ifindex)
	return err != nil || a.From != 0 || a.To != 0
}

// record makes the record of a link; why says what is missing, if anything.
func (k *kernel) record(h link.Host) (rec endpoint.Record, why string) {
	m := h.Mark
	rec.Spec = endpoint.Spec{
		ID: m.Endpoint, Created: time.Now(), BootID: k.cfg.BootID, Standalone: m.Standalone,
		Link: endpoint.Link{
			ContainerID: m.Container, ContainerInterface: m.Interface, Network: m.Network,
			HostInterface: h.Name, IfIndex: h.Index, PeerIndex: h.PeerIndex, MAC: m.PodMAC, NodeMAC: h.MAC,
		},
		Pod: endpoint.Pod{Namespace: m.Namespace, Name: m.Pod, UID: m.UID},
	}
	rec.PodSeen = m.Standalone // the mark does not have the labels that a runtime gave; labels known from elsewhere stay
	var modeErr error
	if m.Enforcement != "" { // else the node's
		rec.Enforcement, modeErr = policytypes.ParseEnforcement(m.Enforcement)
	}
	addrs := map[netip.Addr]lxcmap.Info{}
	for _, a := range k.routes[h.Index] {
		addrs[a] = lxcmap.Info{}
	}
	if known := k.entries[h.Index]; len(known) > 0 {
		addrs = known
	}
	for a, i := range addrs {
		if a.Is4() {
			rec.IPv4 = a
		} else {
			rec.IPv6 = a
		}
		if i.ID != 0 {
			rec.ID, rec.Identity, rec.MAC, rec.NodeMAC = i.ID, identity.NumericIdentity(i.Identity), i.MAC, i.NodeMAC
		} else if e, ok := k.prefixes[netip.PrefixFrom(a, a.BitLen())]; ok {
			rec.Identity = identity.NumericIdentity(e.Identity)
		}
	}
	k.askPrograms(&rec)
	k.askLeases(&rec)
	if rec.ContainerID == "" { // a name that no container can have
		rec.ContainerID, rec.ContainerInterface = "unknown-"+h.Name, "eth0"
	}
	if rec.ID != 0 {
		flags, _ := k.cfg.Words.Flags(rec.ID) // if the flags cannot be read, audit is off
		rec.SetFlags(flags)
		if l, err := k.cfg.Limits.Limits(rec.ID); err == nil { // limits of a Pod object are read from the object later
			rec.AskedBandwidth, rec.Bandwidth = l, l
		}
		if mac, err := k.cfg.Words.MAC(rec.ID); err == nil && !mac.IsZero() {
			rec.MAC = mac // the newest one
		}
	}
	switch {
	case rec.ID < id.Min || rec.ID > id.Max:
		return rec, "its number is not known"
	case len(rec.Addrs()) == 0:
		return rec, "its addresses are not known"
	case rec.Identity == 0:
		return rec, "its identity is not known"
	case rec.MAC.IsZero():
		return rec, "the hardware address of its pod is not known"
	case modeErr != nil: // the node's mode may allow more
		return rec, fmt.Sprintf("this version does not know its enforcement mode %q", m.Enforcement)
	}
	return rec, ""
}

// askPrograms fills in values that neither the mark nor the maps have, from the constants
// of the programs on the link.
func (k *kernel) askPrograms(rec *endpoint.Record) {
	a, err := k.cfg.Attached(rec.IfIndex)
	if err != nil {
		return
	}
	for _, program := range []uint32{a.From, a.To} {
		if program == 0 {
			continue
		}
		e, err := k.cfg.Running(program)
		if err != nil {
			k.cfg.Logger.Warn("Cannot find out for which endpoint a program was loaded", "interface", rec.HostInterface, "error", err)
			continue
		}
		if int(e.IfIndex) != rec.IfIndex {
			continue // loaded for another link
		}
		rec.ID, rec.Identity = cmp.Or(rec.ID, e.ID), cmp.Or(rec.Identity, identity.NumericIdentity(e.Identity))
		if rec.MAC.IsZero() {
			rec.MAC = e.MAC
		}
		if len(rec.Addrs()) == 0 {
			rec.IPv4, rec.IPv6 = e.IPv4, e.IPv6
		}
		return
	}
}

// askLeases fills in container and pod from the leases if the mark does not have them.
func (k *kernel) askLeases(rec *endpoint.Record) {
	if k.cfg.Owner == nil || rec.ContainerID != "" && rec.Pod.Name != "" {
		return
	}
	for _, a := range rec.Addrs() {
		owner, pod := k.cfg.Owner(a)
		if c, i, ok := strings.Cut(owner, ":"); ok && rec.ContainerID == "" {
			rec.ContainerID, rec.ContainerInterface = c, i
		}
		if ns, name, ok := strings.Cut(pod, "/"); ok && rec.Pod.Name == "" {
			rec.Pod.Namespace, rec.Pod.Name = ns, name
		}
	}
}

// Identities returns the numbers with known labels: those of the records, and the prefix
// identities in the kernel.
func (s *Survey) Identities() identity.IdentityMap {
	known := identity.IdentityMap{}
	note := func(id identity.NumericIdentity, a labels.LabelArray) {
		if id != 0 && !id.IsReserved() && known[id] == nil {
			known[id] = a
		}
	}
	for _, r := range s.Records {
		if len(r.Labels) > 0 {
			note(r.Identity, r.Labels)
		}
	}
	var outside []netip.Prefix
	for p, e := range s.prefixes {
		if id := identity.NumericIdentity(e.Identity); id.IsLocal() && e.PrefixIdentity == e.Identity {
			outside = append(outside, p)
			note(id, labels.NewLabelArray(labels.CIDRLabel(p), labels.WorldLabel(p.Addr())))
		}
	}
	for p, e := range s.prefixes {
		where := identity.NumericIdentity(e.PrefixIdentity)
		if e.PrefixIdentity == e.Identity || !where.IsLocal() {
			continue
		}
		around := netip.Prefix{}
		for _, q := range outside {
			if q.Contains(p.Addr()) && q.Bits() <= p.Bits() && (!around.IsValid() || q.Bits() > around.Bits()) {
				around = q
			}
		}
		if around.IsValid() {
			note(where, labels.NewLabelArray(labels.CIDRLabel(around)))
		}
	}
	return known
}

// Label fills in missing labels of records with those that byNumber or byPod know. Labels
// from byPod are stored for the identity number with keep. An endpoint whose record stays
// without labels keeps its identity and policy in the kernel.
func (s *Survey) Label(byNumber func(identity.NumericIdentity) labels.LabelArray, byPod func(endpoint.Pod) labels.LabelArray, keep func(identity.NumericIdentity, labels.LabelArray) error) {
	for i := range s.Records {
		r := &s.Records[i]
		if len(r.Labels) > 0 || r.Identity == 0 {
			continue
		}
		a := byNumber(r.Identity)
		if len(a) == 0 {
			if a = byPod(r.Pod); len(a) == 0 || keep(r.Identity, a) != nil {
				continue // or the labels belong to another number; the Pod object will correct this later
			}
		}
		r.Labels = a
	}
}

// Name fills in the named ports of records that were made from the kernel, which does not
// have them. Without them the first build would deny connections that policies allow by
// port name.
func (s *Survey) Name(ports func(endpoint.Pod) policytypes.NamedPorts) {
	for i := range s.Records {
		if r := &s.Records[i]; r.Made() {
			r.NamedPorts = ports(r.Pod)
		}
	}
}

// IdentityAt returns the identity that the kernel's ipcache had for a single address; 0: none.
func (s *Survey) IdentityAt(a netip.Addr) identity.NumericIdentity {
	if !a.IsValid() {
		return 0
	}
	return s.addresses[a.As16()]
}
