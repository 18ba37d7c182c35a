package kubeclient

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"strings"
	"time"

	"github.com/spf13/pflag"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"
)

const scriptTimeout = 3 * time.Minute

// Kubectl answers the few command lines that the checks give to remote.Cluster.Kubectl, whose form
// is released, without that program. As there, a refusal has its reason in parentheses.
func (c *Client) Kubectl(ctx context.Context, stdin string, args ...string) (out []byte, err error) {
	flags := pflag.NewFlagSet("kubectl", pflag.ContinueOnError)
	namespace, fields := flags.String("namespace", "", ""), flags.String("field-selector", "", "")
	raw, file, output := flags.String("raw", "", ""), flags.String("filename", "", ""), flags.String("output", "", "")
	flags.Bool("all-namespaces", true, "")
	flags.Bool("wait", false, "")
	if err := flags.Parse(args); err != nil {
		return nil, err
	}
	switch verb, noun := flags.Arg(0), flags.Arg(1); {
	case verb == "get" && *output == "json":
		out, err = c.listJSON(ctx, collectionPath("v1", *namespace, noun), *fields)
	case verb == "get" && *output == "jsonpath={.items[-1:].message}":
		err = listWhere(ctx, c, collectionPath("v1", *namespace, noun), url.Values{"fieldSelector": {*fields}},
			func(event struct{ Message string }) { out = []byte(event.Message) })
	case verb == "exec" && flags.NArg() > 2:
		return c.runScript(ctx, Pod{Namespace: *namespace, Name: noun}, flags.Args()[2:])
	case verb == "create" && *raw != "":
		out, err = c.request(ctx, http.MethodPost, *raw, nil, []byte(stdin))
	case verb == "create" && *file == "-":
		err = c.create(ctx, *namespace, stdin)
	case verb == "create" && noun == "namespace":
		err = c.create(ctx, "", fmt.Sprintf("{apiVersion: v1, kind: Namespace, metadata: {name: %q}}", flags.Arg(2)))
	case verb == "delete" && noun == "namespace" && flags.Arg(2) != "":
		out, err = c.request(ctx, http.MethodDelete, "/api/v1/namespaces/"+flags.Arg(2), nil, nil)
	default:
		return nil, fmt.Errorf("the built-in client does not know the command %q", args)
	}
	if reason := apierrors.ReasonForError(err); reason != "" {
		err = fmt.Errorf("the API server refuses (%s): %w", reason, err)
	}
	return out, err
}

// collectionPath returns the path of a resource in a namespace, or in all if that is empty.
func collectionPath(apiVersion, namespace, resource string) string {
	root := "/apis"
	if apiVersion == "v1" {
		root = "/api"
	}
	if namespace != "" {
		resource = path.Join("namespaces", namespace, resource)
	}
	return path.Join(root, apiVersion, resource)
}

func (c *Client) listJSON(ctx context.Context, path, fields string) ([]byte, error) {
	var items []json.RawMessage
	if err := listWhere(ctx, c, path, url.Values{"fieldSelector": {fields}}, func(item json.RawMessage) { items = append(items, item) }); err != nil {
		return nil, err
	}
	return json.Marshal(map[string]any{"items": items})
}

// create creates the objects of YAML documents in their order.
func (c *Client) create(ctx context.Context, namespace, documents string) error {
	for document := range strings.SplitSeq(documents, "\n---\n") {
		var kind metav1.TypeMeta
		text, err := yaml.YAMLToJSON([]byte(document))
		if err == nil {
			err = json.Unmarshal(text, &kind)
		}
		if err != nil {
			return err
		}
		plural, _ := meta.UnsafeGuessKindToResource(kind.GroupVersionKind()) // right for the built-in kinds
		if _, err := c.request(ctx, http.MethodPost, collectionPath(kind.APIVersion, namespace, plural.Resource), nil, text); err != nil {
			return err
		}
	}
	return nil
}

// runScript runs a command in a pod's default container, and returns its output even if it fails.
func (c *Client) runScript(ctx context.Context, pod Pod, command []string) ([]byte, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, scriptTimeout, fmt.Errorf("no answer within %s; check the pod's node", scriptTimeout))
	defer cancel()
	var found struct {
		Metadata metav1.ObjectMeta
		Spec     struct{ Containers []struct{ Name string } }
	}
	if err := c.get(ctx, collectionPath("v1", pod.Namespace, "pods/"+pod.Name), nil, &found); err != nil {
		return nil, right{"get", "pods", pod.Namespace}.explain(err)
	}
	container := found.Metadata.Annotations["kubectl.kubernetes.io/default-container"]
	if container == "" && len(found.Spec.Containers) > 0 {
		container = found.Spec.Containers[0].Name
	}
	stdout := &limitedBuffer{limit: maxOutput}
	err := c.execIn(ctx, pod, container, command, nil, stdout)
	return stdout.bytes(), err
}
