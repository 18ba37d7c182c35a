package kubeclient

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// KubectlAPI is an API that runs kubectl, or a function that stands in for it.
type KubectlAPI func(ctx context.Context, stdin string, args ...string) ([]byte, error)

// Args returns the query as arguments of "kubectl get".
func (q Query) Args() []string {
	args := []string{q.Resource}
	if q.Namespace != "" {
		args = append(args, "--namespace="+q.Namespace)
	}
	if q.AllNamespaces {
		args = append(args, "--all-namespaces")
	}
	if q.Fields != "" {
		args = append(args, "--field-selector="+q.Fields)
	}
	return args
}

// Warnings returns the query for the warning events about an object.
func Warnings(namespace, name string) Query {
	return Query{Resource: "events", Namespace: namespace, Fields: "type=Warning,involvedObject.name=" + name}
}

// Eviction returns the path and the body of the request that evicts a pod.
func Eviction(namespace, pod, uid string) (path, body string) {
	const form = `{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": %q}, "deleteOptions": {"preconditions": {"uid": %q}}}`
	return "/api/v1/namespaces/" + namespace + "/pods/" + pod + "/eviction", fmt.Sprintf(form, pod, uid)
}

// Select implements API.
func (k KubectlAPI) Select(ctx context.Context, q Query) ([]json.RawMessage, error) {
	text, err := k(ctx, "", slices.Concat([]string{"get"}, q.Args(), []string{"--output=json"})...)
	if err != nil {
		return nil, err
	}

	var list struct{ Items []json.RawMessage }
	err = json.Unmarshal(text, &list)
	return list.Items, err
}

// LastWarning implements API.
func (k KubectlAPI) LastWarning(ctx context.Context, namespace, name string) (string, error) {
	args := slices.Concat([]string{"get"}, Warnings(namespace, name).Args(), []string{"--output=jsonpath={.items[-1:].message}"})
	message, err := k(ctx, "", args...)
	return string(message), err
}

// Exec implements API.
func (k KubectlAPI) Exec(ctx context.Context, namespace, pod string, command ...string) ([]byte, error) {
	return k(ctx, "", append([]string{"exec", "--namespace=" + namespace, pod, "--"}, command...)...)
}

// Create implements API.
func (k KubectlAPI) Create(ctx context.Context, namespace, documents string) error {
	_, err := k(ctx, documents, "create", "--namespace="+namespace, "--filename=-")
	return err
}

// CreateNamespace implements API.
func (k KubectlAPI) CreateNamespace(ctx context.Context, name string) error {
	_, err := k(ctx, "", "create", "namespace", name)
	return err
}

// DeleteNamespace implements API.
func (k KubectlAPI) DeleteNamespace(ctx context.Context, name string) error {
	_, err := k(ctx, "", "delete", "namespace", name, "--wait=false")
	return err
}

// Evict implements API.
func (k KubectlAPI) Evict(ctx context.Context, namespace, pod, uid string) error {
	path, body := Eviction(namespace, pod, uid)
	_, err := k(ctx, body, "create", "--filename=-", "--raw="+path)
	if err == nil {
		return nil
	}

	// kubectl prints the reason in parentheses.
	for _, reason := range []string{NotFound, TooManyRequests} {
		if strings.Contains(err.Error(), "("+reason+")") {
			return Refusal{Reason: reason, Err: err}
		}
	}
	return err
}
