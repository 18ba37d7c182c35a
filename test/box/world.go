package box

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/weirnet/weir/offline/casefile"
)

// WorldYAML is a world's namespaces and pods as objects.
func WorldYAML(t *testing.T, data *casefile.WorldData) string {
	t.Helper()
	var out strings.Builder
	object := func(kind string, meta, spec map[string]any) {
		text, err := json.Marshal(map[string]any{"apiVersion": "v1", "kind": kind, "metadata": meta, "spec": spec})
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&out, "---\n%s\n", text)
	}
	for name, labels := range data.Namespaces {
		object("Namespace", map[string]any{"name": name, "labels": labels}, nil)
	}
	for _, p := range data.Pods {
		var ports []map[string]any
		for _, port := range p.Ports {
			one := map[string]any{"containerPort": port.Port, "protocol": port.Proto}
			if port.Name != "" {
				one["name"] = port.Name
			}
			ports = append(ports, one)
		}
		object("Pod", map[string]any{"name": p.Name, "namespace": p.Namespace, "labels": p.Labels},
			map[string]any{"serviceAccountName": "default", "containers": []map[string]any{{"name": "c", "image": "i", "ports": ports}}})
	}
	return out.String()
}
