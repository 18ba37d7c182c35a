package faults

import (
	"errors"
	"net/netip"
	"os"
	"path/filepath"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/maps/ipcachemap"
	"github.com/weirnet/weir/pkg/maps/lxcmap"
)

// victim is the pod that drifts, with the node's maps.
type victim struct {
	*kernel
	dir  string
	host link.Host
	v4   netip.Addr
}

// drifts has one damage for each way of repair; test/drift has the whole table.
var drifts = map[string]struct {
	harm    harm
	repairs []upkeep.Object
	damage  func(victim) error
}{
	"programs": {opens, []upkeep.Object{upkeep.Program, upkeep.Link, upkeep.Route}, func(v victim) error { return attach.Detach(v.host.Index) }}, // a repair between its two hooks sets the link down
	"link":     {closes, []upkeep.Object{upkeep.Link, upkeep.Route}, func(v victim) error { return link.SetDown(v.host.Index) }},
	"route":    {closes, []upkeep.Object{upkeep.Route}, func(v victim) error { return route.Table(route.MainTable).Remove(v.v4) }},
	"entry":    {closes, []upkeep.Object{upkeep.EndpointMap}, func(v victim) error { return v.lxc.Delete(v.v4) }},
	"config":   {closes, []upkeep.Object{upkeep.EndpointConf}, func(v victim) error { return v.config.Clear(v.host.Mark.Endpoint) }},
	"audit": {opens, []upkeep.Object{upkeep.EndpointConf}, func(v victim) error {
		return v.config.SetFlags(v.host.Mark.Endpoint, lxcmap.FlagAudit)
	}},
	"ipcache": {opens, []upkeep.Object{upkeep.IPCache}, func(v victim) error { // the outside hosts get the pod's identity
		e, _, err := v.ipcache.Lookup(v.v4)
		return errors.Join(err, v.ipcache.Upsert(map[netip.Prefix]ipcachemap.Entry{netip.MustParsePrefix("198.51.100.0/29"): e}), v.ipcache.Delete(netip.PrefixFrom(v.v4, 32)))
	}},
	"conflist": {harmless, []upkeep.Object{upkeep.CNIConfig}, func(v victim) error { return os.Remove(conflist(v.dir)) }},
}

func conflist(dir string) string { return filepath.Join(dir, "cni", "10-weir.conflist") }

func (n *node) drift(kind string, pod int) error {
	k, err := openKernel(bpf.Root{Path: n.Record.BPFRoot})
	if err != nil {
		return err
	}
	defer k.close()
	for _, o := range drifts[kind].repairs {
		n.drifted[string(o)] = true
	}
	return n.Node().Do(func() error {
		host, err := link.ByName(link.HostName(n.pods[pod].ContainerID, "eth0"))
		if err != nil {
			return err
		}
		return drifts[kind].damage(victim{k, n.Dir(), host, address(pod, 0)})
	})
}
