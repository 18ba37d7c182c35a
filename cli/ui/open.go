package ui

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"path"
	"slices"
	"strings"

	"github.com/weirnet/weir/api/flow/v1"
)

// openWorkloads answers with the cards that have a pod which all other pods may call, as namespace/name.
func (p *Page) openWorkloads(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), callTimeout)
	defer cancel()
	text, err := p.openCards(ctx, r.FormValue("since"))
	reply(w, "application/json", text, err)
}

func (p *Page) openCards(ctx context.Context, span string) ([]byte, error) {
	endpoints, err := p.Source.ListEndpoints(ctx, &flowv1.ListEndpointsRequest{})
	if err != nil {
		return nil, err
	}

	s, err := p.history.get(ctx, span)
	if err != nil {
		return nil, err
	}
	return json.Marshal(map[string]any{"workloads": s.cardsOfPods(openPods(endpoints))})
}

// openPods returns the pods that their agents call open.
func openPods(list *flowv1.ListEndpointsResponse) (pods []string) {
	for _, e := range list.Endpoints {
		if e.GetOpen() {
			pods = append(pods, e.Name)
		}
	}
	return pods
}

// cardsOfPods returns the cards of pods, as namespace/name. The record names only the newest pod of each connection.
// Any other pod belongs to the workload with the longest name that begins its own.
func (s *snapshot) cardsOfPods(pods []string) []string {
	cards := map[string]string{} // by the names of pods and of workloads
	add := func(c card, pod, workload string) {
		if c.namespace == "" {
			return
		}
		name := c.namespace + "/" + c.name
		for _, alias := range []string{name, pod, path.Join(c.namespace, path.Base(workload))} {
			cards[alias] = name
		}
	}
	for _, r := range s.rows {
		key := keyOf(s.edgeOf(r))
		add(clientOf(key), r.Example.FromPod, r.From.Workload)
		add(serverOf(key), r.Example.ToPod, r.To.Workload)
	}

	found := map[string]bool{}
	for _, name := range pods {
		for cards[name] == "" && strings.Contains(path.Base(name), "-") {
			name = name[:strings.LastIndex(name, "-")]
		}
		if cards[name] != "" {
			found[cards[name]] = true
		}
	}
	return slices.Sorted(maps.Keys(found))
}
