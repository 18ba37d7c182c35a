package crds

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
)

// conditionFields leads from a version of a CRD to the fields of a condition.
var conditionFields = []string{"schema", "openAPIV3Schema", "properties", "status", "properties", "conditions", "items", "properties"}

// addGeneration lets the conditions of another product's CRD keep observedGeneration, which Cilium's policies lack.
// Without it, "kubectl wait" right after an edit would take the condition of the former text.
func addGeneration(ctx context.Context, crds dynamic.ResourceInterface, crd *unstructured.Unstructured) error {
	versions, _, err := unstructured.NestedSlice(crd.Object, "spec", "versions")
	isChanged := false
	for _, v := range versions {
		version, _ := v.(map[string]any)
		found, _, _ := unstructured.NestedFieldNoCopy(version, conditionFields...)
		if fields, ok := found.(map[string]any); ok && fields["observedGeneration"] == nil {
			fields["observedGeneration"] = map[string]any{"type": "integer", "format": "int64"}
			isChanged = true
		}
	}
	if !isChanged {
		return err
	}

	patch := &unstructured.Unstructured{Object: map[string]any{"spec": map[string]any{"versions": versions}}}
	patch.SetResourceVersion(crd.GetResourceVersion())
	text, err := patch.MarshalJSON()
	if err != nil {
		return err
	}
	_, err = crds.Patch(ctx, crd.GetName(), types.MergePatchType, text, metav1.PatchOptions{})
	return err
}
