package status

import (
	"context"
	"errors"
	"reflect"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"

	"github.com/weirnet/weir/pkg/egress"
	kube "github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

const (
	timeout    = time.Minute // of a list, and of the calls about one object
	maxMessage = 1024        // bytes, the limit for an Event
)

// errPruned says that the CRD has dropped a field of a condition.
var errPruned = errors.New("the CRD has no field for the generation of a condition")

var events = schema.GroupVersionResource{Version: "v1", Resource: "events"}

// report checks an object and writes the result. It changes o.
func (k kind) report(ctx context.Context, client dynamic.Interface, o *unstructured.Unstructured) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	text, err := o.MarshalJSON()
	if err != nil {
		return err
	}
	c := metav1.Condition{Type: "Valid", Status: metav1.ConditionTrue, Reason: "Accepted", Message: "Weir accepts this object", ObservedGeneration: o.GetGeneration()}
	if problem := k8s.Check(text); problem != nil {
		c.Status, c.Reason, c.Message = metav1.ConditionFalse, "Refused", problem.Error()
		result := ""
		if form, _ := k8s.FailClosed(text, ""); form != nil {
			result = "; " + form.String()
			if form.LacksHost {
				result = "; on nodes without an earlier good version, " + form.String()
			}
		}
		if room := maxMessage - len(result); len(c.Message) > room {
			c.Message = strings.ToValidUTF8(c.Message[:room-3], "") + "..."
		}
		c.Message += result
		err = createEvent(ctx, client, o, c)
	}
	if o.GetKind() == k8s.KindNetworkPolicy || o.GetKind() == egress.Kind { // they have no status
		return err
	}
	resource := o.GroupVersionKind().GroupVersion().WithResource(k.resource)
	return errors.Join(err, setCondition(ctx, client.Resource(resource).Namespace(o.GetNamespace()), o, c))
}

// setCondition writes a condition if it differs, and keeps the rest of the status.
func setCondition(ctx context.Context, client dynamic.ResourceInterface, o *unstructured.Unstructured, c metav1.Condition) error {
	var status struct {
		Conditions []metav1.Condition `json:"conditions"`
	}
	fields, _ := o.Object["status"].(map[string]any)
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(fields, &status); err != nil {
		return err
	}
	if !meta.SetStatusCondition(&status.Conditions, c) {
		return nil
	}
	fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(&status)
	if err != nil {
		return err
	}
	if err := unstructured.SetNestedField(o.Object, fields["conditions"], "status", "conditions"); err != nil {
		return err
	}
	stored, err := client.UpdateStatus(ctx, o, metav1.UpdateOptions{})
	if err == nil && !reflect.DeepEqual(stored.Object["status"], o.Object["status"]) {
		return errPruned
	}
	return err
}

func createEvent(ctx context.Context, client dynamic.Interface, o *unstructured.Unstructured, c metav1.Condition) error {
	event := kube.Event{
		Key:     string(o.GetUID()) + c.Message,
		About:   corev1.ObjectReference{APIVersion: o.GetAPIVersion(), Kind: o.GetKind(), Namespace: o.GetNamespace(), Name: o.GetName(), UID: o.GetUID()},
		Type:    corev1.EventTypeWarning,
		Reason:  c.Reason,
		Message: c.Message,
		Source:  corev1.EventSource{Component: "weir-operator"},
	}.Object()
	fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(&event)
	if err != nil {
		return err
	}

	_, err = client.Resource(events).Namespace(event.Namespace).Create(ctx, &unstructured.Unstructured{Object: fields}, metav1.CreateOptions{})
	if apierrors.IsAlreadyExists(err) {
		return nil
	}
	return err
}
