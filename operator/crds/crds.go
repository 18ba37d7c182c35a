package crds

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/dynamic"
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
)

// Resource is the resource of CustomResourceDefinitions.
var Resource = schema.GroupVersionResource{Group: "apiextensions.k8s.io", Version: "v1", Resource: "customresourcedefinitions"}

//go:embed *.yaml
var files embed.FS

// Ensure installs the CRDs of an API group that are missing or older, and waits until they are
// established or the context ends. A CRD without a schema number only gains the field of
// addGeneration. A failure with one CRD does not keep the others from being installed.
func Ensure(ctx context.Context, client dynamic.Interface, group string) error {
	all, err := readAll()
	errs := []error{err}
	for _, crd := range all {
		if !strings.HasSuffix(crd.GetName(), "."+group) {
			continue
		}
		if err := ensure(ctx, client.Resource(Resource), crd); err != nil {
			errs = append(errs, fmt.Errorf("install the CRD %s: %w", crd.GetName(), err))
		}
	}
	return errors.Join(errs...)
}

// readAll parses the files only once, because on a busy node that can use up the time of an
// attempt. Callers must not change the objects.
var readAll = sync.OnceValues(func() (all []*unstructured.Unstructured, err error) {
	entries, err := files.ReadDir(".")
	for _, e := range entries {
		crd, err := read(e.Name())
		if err != nil {
			return nil, err
		}
		all = append(all, crd)
	}
	return all, err
})

func read(file string) (*unstructured.Unstructured, error) {
	text, err := files.ReadFile(file)
	if err != nil {
		return nil, err
	}
	crd := &unstructured.Unstructured{}
	return crd, yaml.Unmarshal(text, crd)
}

func ensureText(ctx context.Context, client dynamic.Interface, kind, text string) error {
	crd := &unstructured.Unstructured{}
	err := yaml.Unmarshal([]byte(text), crd)
	if err == nil {
		err = ensure(ctx, client.Resource(Resource), crd)
	}
	if err != nil {
		return fmt.Errorf("install the CRD of %s: %w", kind, err)
	}
	return nil
}

func ensure(ctx context.Context, crds dynamic.ResourceInterface, want *unstructured.Unstructured) error {
	options := metav1.ApplyOptions{FieldManager: "weir-operator"}
	switch have, err := crds.Get(ctx, want.GetName(), metav1.GetOptions{}); {
	case apierrors.IsNotFound(err):
		// If another release installs its CRD meanwhile, the two managers conflict.
		options.FieldManager += "-" + want.GetLabels()[v1alpha1.SchemaLabel]
	case err != nil:
		return err
	case have.GetLabels()[v1alpha1.SchemaLabel] == "":
		return addGeneration(ctx, crds, have)
	case !older(have, want):
		return nil
	default:
		want = want.DeepCopy()
		want.SetResourceVersion(have.GetResourceVersion())
		options.Force = true
	}
	if _, err := crds.Apply(ctx, want.GetName(), want, options); err != nil {
		return err
	}
	return wait.PollUntilContextCancel(ctx, 100*time.Millisecond, true, func(ctx context.Context) (bool, error) {
		crd, err := crds.Get(ctx, want.GetName(), metav1.GetOptions{})
		return err == nil && established(crd), err
	})
}

// older reports whether both CRDs are Weir's, and a has the lower number.
func older(a, b *unstructured.Unstructured) bool {
	m, errA := strconv.Atoi(a.GetLabels()[v1alpha1.SchemaLabel])
	n, errB := strconv.Atoi(b.GetLabels()[v1alpha1.SchemaLabel])
	return errA == nil && errB == nil && m < n
}

func established(crd *unstructured.Unstructured) bool {
	conditions, _, _ := unstructured.NestedSlice(crd.Object, "status", "conditions")
	return slices.ContainsFunc(conditions, func(c any) bool {
		fields, _ := c.(map[string]any)
		return fields["type"] == "Established" && fields["status"] == "True"
	})
}
