package kubeclient

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/policy/learning"
)

const (
	clusterwidePolicies = "/apis/cilium.io/v2/ciliumclusterwidenetworkpolicies"
	learningPolicy      = clusterwidePolicies + "/" + learning.Name
)

// CreateLearningPolicy returns the UID of the new object. It replaces one whose deadline is over.
func (c *Client) CreateLearningPolicy(ctx context.Context, policy any) (uid string, err error) {
	var existing, created metav1.PartialObjectMetadata
	if err := c.get(ctx, learningPolicy, nil, &existing); err != nil && !apierrors.IsNotFound(err) {
		return "", explainLearningRights(err)
	}

	deadline, _ := learning.Deadline(learning.Kind, existing.Name, existing.Annotations) // a damaged one counts as none
	switch {
	case existing.UID == "":
	case deadline.IsZero():
		return "", fmt.Errorf("the %s %s is not from this command; give it another name", learning.Kind, learning.Name)
	case time.Now().Before(deadline):
		return "", fmt.Errorf("another session is learning until %s; wait for it, or run: %s", deadline.Local().Format(time.TimeOnly), learning.EndCommand)
	default:
		if err := c.DeleteLearningPolicy(ctx, string(existing.UID)); err != nil {
			return "", err
		}
	}

	err = c.Post(ctx, clusterwidePolicies, policy, &created)
	return string(created.UID), explainLearningRights(err)
}

func explainLearningRights(err error) error {
	if apierrors.IsForbidden(err) {
		return fmt.Errorf("%w; a learner can reach other namespaces, so ask an administrator to run this", err)
	}
	return err
}

// HasLearningPolicy reports whether the object with a UID still exists.
func (c *Client) HasLearningPolicy(ctx context.Context, uid string) (bool, error) {
	var existing metav1.PartialObjectMetadata
	err := c.get(ctx, learningPolicy, nil, &existing)
	if apierrors.IsNotFound(err) {
		return false, nil
	}
	return string(existing.UID) == uid, err
}

// DeleteLearningPolicy succeeds if the object is gone already, and leaves that of another session alone.
func (c *Client) DeleteLearningPolicy(ctx context.Context, uid string) error {
	options, err := json.Marshal(metav1.NewPreconditionDeleteOptions(uid))
	if err != nil {
		return err
	}

	_, err = c.request(ctx, http.MethodDelete, learningPolicy, nil, options)
	if apierrors.IsNotFound(err) || apierrors.IsConflict(err) {
		return nil
	}
	return err
}
