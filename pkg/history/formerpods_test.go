package history

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestANameOfARecordedPodOrServiceIsNoOutsideHost(t *testing.T) {
	client := &End{Labels: []string{"k8s:io.kubernetes.pod.namespace=shop"}}
	server := &End{Labels: []string{"k8s:io.kubernetes.pod.namespace=data"}}
	served := &Row{Key: Key{From: client, To: server}, Example: Example{ToPod: "data/db-0", Service: "data/db"}}

	for name, isInside := range map[string]bool{
		"db.data.svc.cluster.local":      true,
		"db-0.db.data.svc.cluster.local": true,
		"db.data.svc.east.local":         false,
		"alias.data.svc.cluster.local":   false,
		"db.data":                        false,
	} {
		named := &Row{Key: Key{From: client, To: &End{Labels: []string{"reserved:world-ipv4"}, Names: []string{name}}}}
		rows := WithPodsRecognised([]*Row{served, named})
		assert.Equal(t, isInside, rows[1].To.Is(UnknownPod), name)
	}
}
