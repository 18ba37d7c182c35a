package checks

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/cli/kubeclient"
)

// copyPullSecrets copies those of the agents into the namespace of the check, and returns the names of the copies.
// From Kubernetes 1.35 on, a pod needs them even for an image that its node has. Earlier kubelets start it without
// them, so the check goes on after an error.
func (r *run) copyPullSecrets(ctx context.Context) (copied []string, failure error) {
	names, failure := r.pullSecretsOfAgents(ctx)
	for _, name := range names {
		if err := r.copyPullSecret(ctx, name); err != nil {
			failure = cmp.Or(failure, err)
		} else {
			copied = append(copied, name)
		}
	}
	return copied, failure
}

func (r *run) pullSecretsOfAgents(ctx context.Context) (names []string, err error) {
	pods, err := r.Calls().Select(ctx, kubeclient.Query{Resource: "pods", Namespace: r.Namespace, Fields: kubeclient.Running})
	if err != nil {
		return nil, fmt.Errorf("list the agents: %w", err)
	}

	for _, text := range pods {
		var pod struct {
			Metadata struct{ Name string }
			Spec     struct {
				NodeName         string
				ImagePullSecrets []struct{ Name string }
			}
		}
		if json.Unmarshal(text, &pod) != nil || pod.Metadata.Name != r.agents[pod.Spec.NodeName].Metadata.Name {
			continue
		}
		for _, secret := range pod.Spec.ImagePullSecrets {
			names = append(names, secret.Name)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(names))), nil
}

func (r *run) copyPullSecret(ctx context.Context, name string) error {
	found, err := r.Calls().Select(ctx, kubeclient.Query{Resource: "secrets", Namespace: r.Namespace, Fields: "metadata.name=" + name})
	if err != nil {
		return fmt.Errorf("read the Secret %s/%s: %w", r.Namespace, name, err)
	}
	if len(found) == 0 {
		return fmt.Errorf("the Secret %s/%s does not exist; create it, or correct image.pullSecrets", r.Namespace, name)
	}

	var original corev1.Secret
	if err := json.Unmarshal(found[0], &original); err != nil {
		return fmt.Errorf("read the Secret %s/%s: %w", r.Namespace, name, err)
	}
	if original.Type != corev1.SecretTypeDockerConfigJson && original.Type != corev1.SecretTypeDockercfg {
		return fmt.Errorf("the Secret %s/%s is not for a registry; correct image.pullSecrets", r.Namespace, name)
	}

	text, err := json.Marshal(corev1.Secret{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "Secret"},
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Type:       original.Type,
		Data:       original.Data,
	})
	if err == nil {
		err = r.Calls().Create(ctx, r.namespace, string(text))
	}
	if err != nil {
		return fmt.Errorf("copy the Secret %s/%s: %w", r.Namespace, name, err)
	}
	return nil
}
