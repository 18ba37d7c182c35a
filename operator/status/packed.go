package status

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"

	"github.com/weirnet/weir/pkg/egress"
)

const pageSize = 500

// packed is a policy as the informer holds it. The decoded form takes ten times the memory of the text.
type packed struct {
	metav1.ObjectMeta // only what names the object and its version

	failover string // the annotation that a check reads
	text     []byte // without managedFields
}

func (*packed) GetObjectKind() schema.ObjectKind { return schema.EmptyObjectKind }
func (p *packed) DeepCopyObject() runtime.Object { return new(*p) }

// pack is a cache.TransformFunc. It leaves a packed object as it is.
func pack(object any) (any, error) {
	o, isDecoded := object.(*unstructured.Unstructured)
	if !isDecoded {
		return object, nil
	}

	o.SetManagedFields(nil)
	text, err := o.MarshalJSON()
	return &packed{
		ObjectMeta: metav1.ObjectMeta{Namespace: o.GetNamespace(), Name: o.GetName(), UID: o.GetUID(), ResourceVersion: o.GetResourceVersion(), Generation: o.GetGeneration()},
		failover:   o.GetAnnotations()[egress.FailoverAnnotation],
		text:       text,
	}, err
}

// listPacked reads all objects in pages, and packs each page before it asks for the next.
func listPacked(ctx context.Context, resource dynamic.ResourceInterface) (runtime.Object, error) {
	all := &metav1.List{}
	for options := (metav1.ListOptions{Limit: pageSize}); ; {
		limited, cancel := context.WithTimeout(ctx, timeout)
		page, err := resource.List(limited, options)
		cancel()
		if err != nil {
			return nil, err
		}

		for i := range page.Items {
			p, err := pack(&page.Items[i])
			if err != nil {
				return nil, err
			}
			all.Items = append(all.Items, runtime.RawExtension{Object: p.(*packed)})
		}

		all.ResourceVersion = page.GetResourceVersion()
		options.Continue = page.GetContinue()
		if options.Continue == "" {
			return all, nil
		}
	}
}
