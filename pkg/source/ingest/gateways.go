package ingest

import (
	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/lastgood"
)

// gatewaySource is the entry of the index for the egress policies of the API server. A release that
// does not know the kind would fail on them among the other objects, but it forgets an unknown source.
const gatewaySource = source.Kubernetes + "/" + egress.Kind

// storedGateways returns the entries of the index for these policies, by path. With the feature
// off there are none, so the next commit drops them.
func (p *Pipeline) storedGateways() map[string]*lastgood.File {
	stored := p.disk.Index().Sources[gatewaySource]
	if stored == nil || !p.Options.EgressGateway {
		return nil
	}
	return stored.Files
}

// takeGateways moves the egress policies out of the changed entries of the index.
func takeGateways(entries map[string]*lastgood.File) map[string]*lastgood.File {
	taken := map[string]*lastgood.File{}
	for path, f := range entries {
		if kind, _ := ObjectAt(path); kind == egress.Kind {
			taken[path] = f
			delete(entries, path)
		}
	}
	return taken
}
