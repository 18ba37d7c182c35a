package history

import (
	"strings"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/service/standin"
)

// AsksDNSCache reports whether an event went to the DNS cache of its node. It then names the cluster's
// DNS Service, although nothing has led it to a backend.
func AsksDNSCache(e *gen.Event) bool {
	to := &e.Destination
	return !e.ViaService && isDNSService(to.Service, to.Port) && (&End{Labels: to.Labels}).Namespace() == ""
}

// AsksDNSCache is the same for a row.
func (r *Row) AsksDNSCache() bool {
	return !r.ViaService && isDNSService(r.Example.Service, r.Port) && r.To.Namespace() == ""
}

func isDNSService(service string, port uint16) bool {
	return port == standin.DNSPort && strings.HasPrefix(service, standin.DNSNamespace+"/")
}
