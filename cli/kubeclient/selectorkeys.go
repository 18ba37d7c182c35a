package kubeclient

import (
	"context"
	"maps"
	"net/url"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// SelectorKeys returns the keys of the labels by which a workload, as Kind/name, selects its pods. There are none for
// a kind whose selector changes with each run or is not known.
func (c *Client) SelectorKeys(ctx context.Context, namespace, workload string) ([]string, error) {
	kind, name, _ := strings.Cut(workload, "/")
	if !slices.Contains([]string{"Deployment", "StatefulSet", "DaemonSet", "ReplicaSet"}, kind) {
		return nil, nil
	}

	var keys []string
	type owner struct {
		Spec struct {
			Selector metav1.LabelSelector `json:"selector"`
		} `json:"spec"`
	}
	path := collectionPath("apps/v1", namespace, strings.ToLower(kind)+"s")
	err := listWhere(ctx, c, path, url.Values{"fieldSelector": {"metadata.name=" + name}}, func(o owner) {
		keys = slices.Collect(maps.Keys(o.Spec.Selector.MatchLabels))
		for _, e := range o.Spec.Selector.MatchExpressions {
			keys = append(keys, e.Key)
		}
	})
	return keys, err
}
