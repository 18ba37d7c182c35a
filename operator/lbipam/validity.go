package lbipam

import (
	"context"
	"errors"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/service/lbconfig"
)

// reportAll tries each version of an object once, because Cilium's CRD of advertisements has no status.
func (c *Controller) reportAll(ctx context.Context, objects []lbconfig.Resolved) (errs error) {
	reported := map[string]bool{}
	for _, o := range objects {
		var err error
		key := string(o.UID) + "/" + o.ResourceVersion
		if !c.reported[key] {
			err = c.IgnoreRace(c.report(ctx, o))
		}
		reported[key] = err == nil
		errs = errors.Join(errs, err)
	}
	c.reported = reported
	return errs
}

// report stores the last good version before it calls the object valid.
func (c *Controller) report(ctx context.Context, o lbconfig.Resolved) (err error) {
	resource := c.Objects(c.Watcher.Path(o.Kind))
	if o.LastGood != "" && o.LastGood != o.Annotations[lbconfig.LastGoodAnnotation] {
		o.Object, err = resource.Patch(ctx, o.Object, "metadata", fields{
			"resourceVersion": o.ResourceVersion,
			"annotations":     fields{lbconfig.LastGoodAnnotation: o.LastGood},
		})
		if err != nil {
			return err
		}
	}

	valid := metav1.Condition{Type: "Valid", Status: metav1.ConditionTrue, Reason: "Accepted", ObservedGeneration: o.Generation}
	if o.Problem != "" {
		valid.Status = metav1.ConditionFalse
		valid.Reason = "Refused"
		valid.Message = o.Problem
	}
	if conditions := slices.Clone(o.Status.Conditions); meta.SetStatusCondition(&conditions, valid) {
		_, err = resource.Patch(ctx, o.Object, "status", fields{"conditions": conditions})
	}
	return err
}
