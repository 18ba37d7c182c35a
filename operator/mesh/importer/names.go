package importer

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/util/wait"
)

// publishNames gives the namespace kube-system the names under which this cluster has joined, until ctx ends.
func (m *importer) publishNames(ctx context.Context) {
	var published string
	var checked time.Time // somebody may replace the namespace's annotations
	var failure repeats
	for wait.Sleep(ctx, m.cfg.tick/2) {
		own, ofPeers := m.names()
		wanted := fmt.Sprint(own, ofPeers)
		if len(own) == 0 || (wanted == published && time.Since(checked) < m.cfg.checkEvery) {
			continue
		}

		published = wanted
		checked = time.Now()
		err := k8s.IgnoreRace(m.writeNames(ctx, own, ofPeers))
		failure.log(ctx, m.cfg.Log, `policies cannot use the name of this cluster; if rights are missing, repeat "weir mesh join"`, err)
	}
}

// names takes the own ones from the WeirPeers, and not from their status: a peer must not choose whom policies admit here.
func (m *importer) names() (own, ofPeers []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	ofPeers = sortedKeys(m.peers)
	for _, name := range ofPeers {
		own = append(own, mesh.ParseNames(m.peers[name].object.Annotations[mesh.PeerAnnotation])...)
	}
	return own, ofPeers
}

func (m *importer) writeNames(ctx context.Context, own, ofPeers []string) error {
	namespaces := k8s.At[metav1.PartialObjectMetadata](m.cfg.Client, "/api/v1/namespaces")
	system, err := namespaces.Get(ctx, mesh.NamesNamespace)
	if err != nil {
		return err
	}

	present := system.Annotations[mesh.NamesAnnotation]
	names := mesh.ParseNames(present + "," + strings.Join(own, ","))
	names = slices.DeleteFunc(names, func(name string) bool { return slices.Contains(ofPeers, name) })
	if wanted := strings.Join(names, ","); wanted != present {
		meta := metav1.ObjectMeta{ResourceVersion: system.ResourceVersion, Annotations: map[string]string{mesh.NamesAnnotation: wanted}}
		_, err = namespaces.Patch(ctx, system, "metadata", meta)
	}
	return err
}
