package inventory

import (
	"maps"
	"slices"
	"strconv"

	kubelabels "k8s.io/apimachinery/pkg/labels"

	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/types"
)

// The annotations of a pod or a Service by which many scrapers find their targets.
const (
	scrapeAnnotation = "prometheus.io/scrape"
	portAnnotation   = "prometheus.io/port"
)

// annotatedPort returns the port of the pods that some annotations ask to scrape, or 0.
func annotatedPort(annotations map[string]string) uint16 {
	port, err := strconv.ParseUint(annotations[portAnnotation], 10, 16)
	if err != nil || annotations[scrapeAnnotation] != "true" {
		return 0
	}
	return uint16(port)
}

// annotatedCalls returns the scrapes that the annotations of pods and Services ask for, without a client.
func (inv *Inventory) annotatedCalls() (calls []Call) {
	for _, namespace := range inv.Namespaces() {
		for _, m := range inv.configuredMembers(namespace) {
			ports := []uint16{annotatedPort(inv.annotationsOf(namespace, m))}
			for _, s := range inv.services[namespace] {
				port := annotatedPort(s.Annotations)
				if port != 0 && len(s.Spec.Selector) > 0 && kubelabels.ValidatedSetSelector(s.Spec.Selector).Matches(kubelabels.Set(m.Labels)) {
					ports = append(ports, port)
				}
			}

			slices.Sort(ports)
			for _, port := range slices.Compact(ports) {
				if port != 0 {
					calls = append(calls, annotatedCall(target{m, namespace, types.ProtoTCP, port}))
				}
			}
		}
	}
	return calls
}

// annotationsOf returns those of the next pod of a member.
func (inv *Inventory) annotationsOf(namespace string, m Member) map[string]string {
	if o, hasTemplate := inv.owners[name{namespace, m.Owner}]; hasTemplate {
		return o.annotations
	}
	return m.pod.Annotations
}

// annotatedCall names its target by a Service, if one leads there.
func annotatedCall(t target) Call {
	call := Call{Port: t.port, Place: "annotation " + scrapeAnnotation, targets: []target{t}}
	if i := slices.IndexFunc(t.Ports, func(p ServedPort) bool { return p.Port == t.port && p.Protocol == t.protocol }); i >= 0 {
		call.Service, call.Port = t.Ports[i].Service, uint16(t.Ports[i].ServicePort)
	}
	return call
}

// scrapedPorts returns the targets of monitors and annotations. It leaves out the backends of routes, which their controller calls too.
func (inv *Inventory) scrapedPorts() map[serverPort]bool {
	ports := portsOf(slices.Concat(inv.MonitorCalls(), inv.annotatedCalls()))
	for backend := range portsOf(inv.RouteCalls(nil)) {
		delete(ports, backend)
	}
	return ports
}

// AnnotatedScrapes returns the scrapes that annotations ask for, if the record shows a scraper that obeys those. Many charts
// set them by default, and the Prometheus Operator ignores them. The calls have a client unless there are several such scrapers.
func (inv *Inventory) AnnotatedScrapes(recorded []*traffic.Connection) []Call {
	calls := inv.annotatedCalls()
	if len(calls) == 0 {
		return nil
	}

	isScraped, isMonitored := inv.scrapedPorts(), portsOf(inv.MonitorCalls())
	scrapers := map[history.Workload]*traffic.Connection{}
	for client, own := range inv.directCallers(recorded) {
		if !own.areMostly(isScraped) {
			continue
		}
		for at, c := range own {
			if former := scrapers[client]; isScraped[at] && !isMonitored[at] && (former == nil || c.Last.After(former.Last)) {
				scrapers[client] = c
			}
		}
	}

	examples := slices.Collect(maps.Values(scrapers))
	if len(examples) == 0 {
		return nil
	}
	for i := 0; len(examples) == 1 && i < len(calls); i++ {
		calls[i].Client, calls[i].Controller = examples[0].Client(), examples[0].From
	}
	return calls
}
