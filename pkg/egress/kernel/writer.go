package kernel

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"github.com/weirnet/weir/pkg/datapath/nfct"
	"github.com/weirnet/weir/pkg/datapath/nft"
	"github.com/weirnet/weir/pkg/datapath/sysctl"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
)

// settingsFile has the former values of kernel settings, in the state directory.
const settingsFile = "egress-sysctls.json"

var (
	validMark = sysctl.Setting{
		Name:  "net/ipv4/conf/all/src_valid_mark",
		Value: "1",
		Why:   "rp_filter must see the mark that exempts the answer to an outside client",
	}
	// It is never set back: netfilter would call the segments of open connections invalid.
	liberalTCP = sysctl.Setting{
		Name:  "net/netfilter/nf_conntrack_tcp_be_liberal",
		Value: "1",
		Why:   "a gateway misses the segments that another one has carried meanwhile",
	}
)

// Writer puts states in force. It is not safe for concurrent use.
type Writer struct {
	settings *sysctl.Changes

	state   *State   // of the last Apply; nil: there was none, or it has failed
	device  int      // its index; 0: it is missing
	routing *routing // in the kernel; nil: it must be read
	table   nftTable
}

// NewWriter changes nothing yet.
func NewWriter(stateDir string) *Writer {
	settings, _ := sysctl.Open(filepath.Join(stateDir, settingsFile)) // a damaged file is reported with all that was set aside
	return &Writer{settings: settings}
}

// Apply writes the difference between a state and what the Writer knows of the kernel. Without the
// device, the destinations still become unreachable.
func (w *Writer) Apply(ctx context.Context, want *State) error {
	var deviceErr error
	if w.routing == nil || w.state == nil || w.state.Network.MTU != want.Network.MTU {
		w.device, _, deviceErr = ensureDevice(want.Network)
		has, err := readRouting(w.device)
		if err != nil {
			w.state = nil
			return errors.Join(deviceErr, err)
		}
		w.routing = &has
	}

	if err := errors.Join(deviceErr, w.write(ctx, want), w.writeSettings(want)); err != nil {
		w.state = nil
		return err
	}
	w.state = want
	return nil
}

// write keeps an order in which no packet has a wrong address. It goes on after a failure, because
// either half, routing or nftables, closes the destinations.
func (w *Writer) write(ctx context.Context, s *State) error {
	has, want := w.routing, s.routing(w.device)
	pods := s.groupsByPod()
	isOfFormerPod := func(r rule) bool {
		_, selected := pods[r.from.Addr()]
		return r.priority == podPriority && !selected
	}

	err := errors.Join(has.addRoutes(want, w.device), has.removeRules(isOfFormerPod), w.table.write(ctx, s), has.addRules(want))
	if err != nil {
		return err
	}
	if err := has.removeRules(func(r rule) bool { return !want.rules[r] }); err != nil {
		return err
	}
	return has.pruneRoutes(want, w.device)
}

func (w *Writer) writeSettings(s *State) (err error) {
	if slices.ContainsFunc(s.Translations, func(t Translation) bool { return t.Failover }) {
		err = sysctl.Set([]sysctl.Setting{liberalTCP})
	}
	if s.Network.IPv4 {
		err = errors.Join(err, w.settings.Apply([]sysctl.Setting{validMark}))
	}
	return err
}

// Check reads the kernel, and notes what others have changed since the last Apply. The next one repairs it.
func (w *Writer) Check(ctx context.Context, r *upkeep.Result) error {
	tableChanged, tableErr := w.table.check(ctx)
	if tableChanged {
		r.Note(upkeep.FilterRules, "the nftables table %s was removed or changed", tableName)
	}
	if w.state == nil { // the next Apply reads the rest anyway
		return tableErr
	}

	known := w.routing
	w.routing = nil
	device, deviceChanged, err := ensureDevice(w.state.Network)
	if deviceChanged {
		r.Note(upkeep.Link, "the device %s was removed or changed", Device)
	}
	if err != nil {
		return errors.Join(tableErr, err)
	}

	has, err := readRouting(device)
	if err != nil {
		return errors.Join(tableErr, err)
	}
	if known != nil && !deviceChanged && !has.equal(*known) {
		r.Note(upkeep.Route, "a routing rule, route or neighbour of the egress gateway was removed or changed")
	}
	w.device = device
	w.routing = &has
	return tableErr
}

// Former is the routing table that the last agent has left for a pod.
type Former struct {
	Table        int
	Destinations []netip.Prefix
}

// ReadFormer returns the tables by the addresses of their pods.
func ReadFormer() (map[netip.Addr]Former, error) {
	has, err := readRouting(0)
	if err != nil {
		return nil, err
	}

	destinations := map[int][]netip.Prefix{}
	for key := range has.routes {
		destinations[key.table] = append(destinations[key.table], key.prefix)
	}
	byPod := map[netip.Addr]Former{}
	for r := range has.rules {
		if r.priority == podPriority {
			byPod[r.from.Addr()] = Former{r.table, destinations[r.table]}
		}
	}
	return byPod, nil
}

// Installed describes what Remove would remove.
func Installed(ctx context.Context, stateDir string) (found []string, _ error) {
	device, deviceErr := findDevice()
	if device != nil {
		found = append(found, "device "+Device)
	}
	has, routingErr := readRouting(0)
	if len(has.routes)+len(has.rules) > 0 {
		found = append(found, "routing rules and routes of the egress gateway")
	}
	exists, tableErr := hasTable(ctx)
	if exists {
		found = append(found, "nftables table "+tableName)
	}
	for _, c := range NewWriter(stateDir).settings.List() {
		found = append(found, fmt.Sprintf("kernel setting %s: back from %s to %s, unless others changed it", c.Name, c.New, c.Old))
	}

	if len(found) == 0 { // also after an error: a node without the gateway needs neither routing rules nor nftables
		return nil, nil
	}
	return found, errors.Join(deviceErr, routingErr, tableErr)
}

// WasUsed reports cheaply whether an agent may have left something, since the last boot.
func WasUsed(stateDir string) bool {
	device, _ := findDevice()
	_, missing := os.Stat(filepath.Join(stateDir, settingsFile))
	return device != nil || missing == nil
}

// Remove undoes all that a Writer has done. It also ends the connections that used a gateway, which
// would go on with the address of their pod.
func Remove(ctx context.Context, stateDir string) error {
	if found, _ := Installed(ctx, stateDir); len(found) == 0 {
		return nil
	}

	has, err := readRouting(0)
	if err != nil {
		return err
	}
	if err := errors.Join(has.removeRules(func(rule) bool { return true }), has.pruneRoutes(routing{}, 0)); err != nil {
		return err
	}

	ended := nfct.DeleteIf(func(e nfct.Entry) bool { return e.Mark&markMask == ofLocalPod || e.Mark&markMask == ofRemotePod })
	err = nft.Commit(ctx, func(b *nft.Batch) { b.DelTable(b.AddTable(table)) })
	if err != nil && !errors.Is(err, nft.ErrUnsupported) {
		return fmt.Errorf("remove the nftables table %s: %w", tableName, err)
	}

	// These go last, because WasUsed looks for them.
	_, err = NewWriter(stateDir).settings.Undo()
	return errors.Join(ended, err, removeDevice())
}
