package faults

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/maps/ipcachemap"
	"github.com/weirnet/weir/pkg/maps/lxcmap"
	"github.com/weirnet/weir/pkg/maps/policymap"
	"github.com/weirnet/weir/pkg/proxy"
	"github.com/weirnet/weir/pkg/source/lastgood"
	"github.com/weirnet/weir/pkg/util/atomicfile"
)

// kernel holds the open maps of a node.
type kernel struct {
	lxc      *lxcmap.Map
	config   *lxcmap.Config
	ipcache  *ipcachemap.Map
	policies *policymap.Reader
	opened   []io.Closer
}

func openKernel(root bpf.Root) (k *kernel, err error) {
	k = &kernel{}
	keep := func(c io.Closer, failure error) {
		if err = errors.Join(err, failure); failure == nil {
			k.opened = append(k.opened, c)
		}
	}
	var failure error
	k.lxc, failure = lxcmap.Open(root)
	keep(k.lxc, failure)
	k.config, failure = lxcmap.OpenConfig(root)
	keep(k.config, failure)
	k.ipcache, failure = ipcachemap.Open(root)
	keep(k.ipcache, failure)
	k.policies, failure = policymap.OpenReader(root)
	keep(k.policies, failure)
	if err != nil {
		k.close()
	}
	return k, err
}

func (k *kernel) close() {
	for _, c := range k.opened {
		c.Close()
	}
}

// facts is a set of sentences about one kind of object.
type facts map[string]bool

func (f facts) add(words ...any) { f[strings.TrimSpace(fmt.Sprintln(words...))] = true }

// same returns an error that lists the differences.
func same(kind string, have, want facts) error {
	var extra, missing []string
	for f := range have {
		if !want[f] {
			extra = append(extra, f)
		}
	}
	for f := range want {
		if !have[f] {
			missing = append(missing, f)
		}
	}
	slices.Sort(extra)
	slices.Sort(missing)
	return errIf(len(extra)+len(missing) > 0, "%s: has %q, lacks %q", kind, extra, missing)
}

// look is one comparison of model, tables and kernel. Each part uses the tables that the former
// ones have compared with the model.
type look struct {
	*node
	*kernel
	endpoints  []gen.Endpoint
	ips        map[string]gen.IPEntry
	identities map[uint32]bool
}

// check returns the first difference. The parts that an operation changes first come first.
func (n *node) check() (err error) {
	if n.starting {
		if err := n.ready(); err != nil {
			return err
		}
	}
	if n.neighbour != nil {
		if err := n.neighbour.check(); err != nil {
			return err
		}
	}
	l := &look{node: n}
	for _, part := range []func() error{l.sources, l.settings, l.policyTable, l.endpointTable, l.leases, l.ipTable, l.identityTable} {
		if err := part(); err != nil {
			return err
		}
	}
	if l.kernel, err = openKernel(bpf.Root{Path: n.Record.BPFRoot}); err != nil {
		return err
	}
	defer l.kernel.close()
	network := func() error { return n.Node().Do(l.network) }
	packets := func() error { return n.mesh.probe("at the quiet point") }
	for _, part := range []func() error{l.ipcacheMap, l.endpointMaps, l.hostPolicy, network, l.files, l.slots, packets, l.warnings} {
		if err := part(); err != nil {
			return err
		}
	}
	return nil
}

func (l *look) sources() error {
	all, err := l.Agent.Sources(l.t.Context())
	if err != nil {
		return err
	}
	have, want := facts{}, facts{}
	for _, s := range all.Sources {
		if s.Path != l.Source {
			continue
		}
		if s.State == gen.SourceHeld {
			have.add("held")
			continue
		}
		for _, f := range s.Files {
			if f.State == gen.SourceBroken || f.State == gen.SourceNever {
				have.add(filepath.Base(f.Path), "broken")
			} else {
				have.add(filepath.Base(f.Path), f.State, f.Sha256)
			}
		}
	}
	if l.world.away {
		return same("sources", have, facts{"held": true})
	}
	want.add("pods.yaml", gen.SourceGood, lastgood.Sum([]byte(l.world.podsYAML())))
	for i, p := range l.world.policies {
		if name := policyNames[i]; l.world.broken[i] {
			want.add(name+".yaml", "broken")
		} else if p != (policy{}) && byFile(name) {
			want.add(name+".yaml", gen.SourceGood, lastgood.Sum([]byte(p.yaml(name))))
		}
	}
	return same("sources", have, want)
}

func (l *look) settings() error {
	values, err := l.Agent.Settings(l.t.Context())
	have := values["deny-response"]
	return cmp.Or(err, errIf(have != l.world.denyResponse, "deny-response is %q", have))
}

func (l *look) policyTable() error {
	all, err1 := l.Agent.Policies(l.t.Context())
	revision, err2 := l.Agent.PolicyRevision(l.t.Context())
	have, want := facts{}, facts{}
	for _, p := range all.Policies {
		have.add(p.Ref.Name)
	}
	for i, p := range l.world.policies {
		if p != (policy{}) {
			want.add(policyNames[i])
		}
	}
	if l.world.role != "none" {
		want.add("host")
	}
	return cmp.Or(err1, err2, same("policies", have, want), errIf(revision.Realized < revision.Revision, "policies: the last revision is not realized"))
}

func (l *look) endpointTable() (err error) {
	if l.endpoints, err = l.Agent.Endpoints(l.t.Context(), nil, nil); err != nil {
		return err
	}
	have, want := facts{}, facts{}
	for _, e := range l.endpoints {
		l.numbers[e.ID] = true
		own := slices.DeleteFunc(e.Identity.Labels, func(s string) bool { return !strings.HasPrefix(s, "k8s:app=") && !strings.HasPrefix(s, "k8s:pod-") })
		have.add(e.Pod.Name, e.ContainerID, e.State, e.Addressing.Ipv4, e.Addressing.Ipv6, own, e.NamedPorts, e.Policy.Enforcement, e.Policy.Audit)
	}
	for i, p := range l.world.pods {
		own := []string{"k8s:app=" + p.app}
		if slices.ContainsFunc(l.world.policies[:], func(p policy) bool { return p.peer == "even" }) {
			own = append(own, fmt.Sprint("k8s:pod-template-hash=h", i%2))
		}
		if p.attached {
			want.add(podName(i), l.pods[i].ContainerID, gen.EndpointReady, address(i, 0), address(i, 1), own, []gen.NamedPort{{Name: "named", Proto: "UDP", Port: uint16(p.named)}}, p.mode, p.audit)
		}
	}
	return same("endpoints", have, want)
}

func (l *look) leases() error {
	all, err := l.Agent.IPAM(l.t.Context())
	have, want := facts{}, facts{}
	for _, x := range all.Leases {
		have.add(x.Owner, x.Ipv4, x.Ipv6, "confirmed:", x.Expires.IsZero())
	}
	for _, e := range l.endpoints {
		want.add(e.ContainerID+":eth0", e.Addressing.Ipv4, e.Addressing.Ipv6, "confirmed:", true)
	}
	return cmp.Or(err, same("leases", have, want))
}

func prefixesOf(e gen.Endpoint) []string {
	return []string{e.Addressing.Ipv4 + "/32", e.Addressing.Ipv6 + "/128"}
}

func (l *look) ipTable() error {
	all, err := l.Agent.IPs(l.t.Context(), gen.ListIPsParams{})
	have, want := facts{}, facts(l.world.prefixes())
	l.ips = map[string]gen.IPEntry{}
	for _, e := range all {
		switch id := identity.NumericIdentity(e.Identity); {
		case id == identity.ReservedHost:
		case id.IsLocal():
			have.add(e.Prefix)
		default:
			have.add(e.Prefix, e.Identity)
		}
		l.ips[e.Prefix] = e
	}
	for _, e := range l.endpoints {
		for _, p := range prefixesOf(e) {
			want.add(p, e.Identity.ID)
		}
	}
	if p, ok := l.remotePrefix(); ok {
		want.add(p, l.ips[p].Identity)
	}
	if slices.Contains(l.Record.AgentArgs, "--ipam=kubernetes") { // the clients that kube-proxy forwards get these addresses
		want.add("10.78.0.0/32", uint32(identity.ReservedWorldIPv4))
		want.add("fd00:78::/128", uint32(identity.ReservedWorldIPv6))
	}
	return cmp.Or(err, same("ipcache table", have, want))
}

func (l *look) remotePrefix() (prefix string, exists bool) {
	a := cmp.Or(l.world.remote, l.world.published)
	return a.String() + "/32", a.IsValid()
}

// identityTable wants one identity for each label set in use, and those of the named prefixes.
// Identities of DNS names outlive their policies.
func (l *look) identityTable() error {
	all, err := l.Agent.Identities(l.t.Context(), nil)
	have, want, named := facts{}, facts{}, facts{}
	for p := range l.world.prefixes() {
		named.add(labels.CIDRLabel(netip.MustParsePrefix(p)))
	}
	if slices.ContainsFunc(l.world.policies[:], func(p policy) bool { return p.port == "named" && p.direction == "egress" }) {
		for _, e := range l.endpoints { // such a rule names the addresses of the pods with that port
			for _, p := range prefixesOf(e) {
				named.add(labels.CIDRLabel(netip.MustParsePrefix(p)))
			}
		}
	}
	l.identities = map[uint32]bool{}
	for _, id := range all {
		l.identities[id.ID] = true
		needed := slices.ContainsFunc(id.Labels, func(s string) bool {
			return named[s] || strings.HasPrefix(s, "fqdn:")
		})
		if n := identity.NumericIdentity(id.ID); n.IsLocal() && !needed {
			have.add(id.ID, id.Labels)
		} else if !n.IsLocal() && !n.IsReserved() {
			have.add(id.ID)
		}
	}
	for _, e := range l.endpoints {
		want.add(e.Identity.ID)
	}
	if p, ok := l.remotePrefix(); ok {
		want.add(l.ips[p].Identity)
	}
	return cmp.Or(err, same("identities", have, want))
}

func (l *look) ipcacheMap() error {
	all, err := l.ipcache.Dump()
	have, want := facts{}, facts{}
	for p, e := range all {
		have.add(p, e.Identity, e.PrefixIdentity)
	}
	for p, e := range l.ips {
		want.add(p, e.Identity, e.PrefixIdentity)
	}
	return cmp.Or(err, same("weir_ipcache", have, want))
}

func (l *look) endpointMaps() error {
	all, err := l.lxc.Dump()
	have, want := facts{}, facts{}
	for a, i := range all {
		have.add(netip.PrefixFrom(a, a.BitLen()), i.ID, i.IfIndex, i.Identity, i.PrefixIdentity)
	}
	haveSlots, wantSlots := facts{}, facts{}
	for id := range l.numbers {
		slot, _, err1 := l.config.Policy(id)
		flags, err2 := l.config.Flags(id)
		if err = cmp.Or(err, err1, err2); slot != 0 || flags != 0 {
			haveSlots.add("endpoint", id, "slot", slot, "audit", flags == lxcmap.FlagAudit)
		}
	}
	for _, e := range l.endpoints {
		wantSlots.add("endpoint", e.ID, "slot", e.Policy.Slot, "audit", e.Policy.Audit)
		for _, p := range prefixesOf(e) {
			want.add(p, e.ID, e.Interface.HostIndex, e.Identity.ID, l.ips[p].PrefixIdentity)
		}
	}
	return cmp.Or(err, same("weir_lxc", have, want), same("weir_epconfig", haveSlots, wantSlots))
}

func (l *look) hostPolicy() error {
	flags, err := l.config.Host()
	if err != nil || l.world.role == "none" {
		return cmp.Or(err, errIf(flags.On, "the node has a policy"))
	}
	var record struct {
		Labels    map[string]string
		GraceOver bool
	}
	return cmp.Or(l.readState("data/host-policy.json", &record), errIf(record.Labels["role"] != l.world.role || !record.GraceOver, "host-policy.json has %v", record),
		errIf(flags != lxcmap.Host{On: true}, "the node has the flags %+v", flags))
}

// network runs in the node's namespace.
func (l *look) network() error {
	links, err1 := link.List()
	routes, err2 := route.Table(route.MainTable).List()
	have, want := facts{}, facts{}
	for _, h := range links {
		if h.Name != "lo" && h.Name != proxy.Device && !strings.HasPrefix(h.Name, "out") {
			a, err := attach.Query(h.Index)
			have.add(h.Name, h.Mark.Endpoint, "up:", h.Up, "programs:", a.From != 0 && a.To != 0, err)
		}
	}
	for _, r := range routes {
		have.add("route", r.Addr, r.IfIndex)
	}
	for _, e := range l.endpoints {
		want.add(e.Interface.HostName, e.ID, "up:", true, "programs:", true, nil)
		want.add("route", e.Addressing.Ipv4, e.Interface.HostIndex)
		want.add("route", e.Addressing.Ipv6, e.Interface.HostIndex)
	}
	return cmp.Or(err1, err2, same("network", have, want))
}

// files looks for records, queued deletions, and the remains of interrupted writes.
func (l *look) files() error {
	_, err := os.Stat(conflist(l.Dir()))
	have, want := facts{}, facts{}
	for _, dir := range []string{l.Dir() + "/run", l.Dir() + "/data", l.Dir() + "/cni"} {
		err = cmp.Or(err, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			path = strings.TrimPrefix(path, l.Dir()+"/")
			if err == nil && (strings.HasPrefix(path, "run/state/endpoints/") || strings.HasSuffix(path, atomicfile.TempSuffix) || atomicfile.IsAside(path) ||
				filepath.Dir(path) == "run/"+v1.QueueDir && d.Name() != v1.QueueLock) {
				have.add(path)
			}
			return err
		}))
	}
	for _, e := range l.endpoints {
		want.add(fmt.Sprintf("run/state/endpoints/%d", e.ID))
		want.add(fmt.Sprintf("run/state/endpoints/%d/endpoint.json", e.ID))
	}
	return cmp.Or(err, same("files", have, want))
}

// slots wants lines only in the slots of endpoints and of the node, and only for identities that exist.
func (l *look) slots() error {
	all, err := l.policies.Slots()
	ofNode, _, failure := l.config.Policy(lxcmap.NodeID)
	err = cmp.Or(err, failure)
	have, want := facts{}, facts{}
	for _, slot := range all {
		lines, failure := l.policies.Dump(slot)
		if err = cmp.Or(err, failure); len(lines) > 0 && slot != ofNode {
			have.add("slot", slot, "lines", len(lines))
		}
		for k := range maps.Keys(lines) {
			if k.Identity != 0 && !identity.NumericIdentity(k.Identity).IsReserved() && !l.identities[k.Identity] {
				have.add("slot", slot, "identity", k.Identity)
			}
		}
	}
	for _, e := range l.endpoints {
		want.add("slot", e.Policy.Slot, "lines", e.Policy.Entries)
	}
	return cmp.Or(err, same("weir_policy", have, want))
}

func (l *look) warnings() error {
	s, err := l.Agent.Status(l.t.Context())
	for _, c := range s.Components {
		if c.Name == "put-back" && !l.drifted[c.Subject] {
			return fmt.Errorf("a repair without drift is counted %w: %s: %s", errFinal, c.Subject, c.Message)
		}
		needsProxy := l.world.policy("dns") != policy{}
		if c.Name == "proxy" && needsProxy || slices.Contains([]string{"orphan-link", "pod-link", "foreign-program", "leases", "map-set-aside"}, c.Name) {
			return fmt.Errorf("warning %s: %s", c.Name, c.Message)
		}
	}
	return err
}
