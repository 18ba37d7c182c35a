package kubeclient

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/pkg/policy/calico"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/service/standin"
	"github.com/weirnet/weir/pkg/source/kinds"
)

// workloadKinds are read in addition to the kinds of an agent. A pod's name and labels tell its ReplicaSet's Deployment.
var workloadKinds = []kinds.Kind{
	{Name: "Deployment", Group: "apps", Resource: "deployments", Versions: []string{"v1"}},
	{Name: "StatefulSet", Group: "apps", Resource: "statefulsets", Versions: []string{"v1"}},
	{Name: "DaemonSet", Group: "apps", Resource: "daemonsets", Versions: []string{"v1"}},
	{Name: "CronJob", Group: "batch", Resource: "cronjobs", Versions: []string{"v1"}},
	{Name: "Ingress", Group: kinds.NetworkingGroup, Resource: "ingresses", Versions: []string{"v1"}},
}

// Unread is a kind that the cluster has, and whose objects are missing from a result.
type Unread struct {
	Kind     string // as --skip-kind takes it
	Resource string // as kubectl takes it, with its group
	Policy   bool   // it holds policies, or groups that they refer to
	Foreign  bool   // they are those of another plugin
	Err      error
}

func (u Unread) String() string { return u.Resource + ": " + u.Err.Error() }

// Objects returns all objects that decide verdicts, as YAML documents. A kind that the cluster does not have is not
// unread. It fails if nothing can be read.
func (c *Client) Objects(ctx context.Context) (text []byte, unread []Unread, err error) {
	served, err := c.discover(ctx)
	if err != nil {
		return nil, nil, err
	}

	known := slices.Concat(kinds.All, []kinds.Kind{kinds.EgressGateway}, workloadKinds, calicoKinds())
	text, unread, err = c.readServed(ctx, served, slices.Concat(known, served.foreignKinds(known)))
	return text, append(withoutIdleCalico(text, unread), served.unreadForeignGroups(known)...), err
}

func (c *Client) readKinds(ctx context.Context, all []kinds.Kind) (text []byte, unread []Unread, err error) {
	served, err := c.discover(ctx)
	if err != nil {
		return nil, nil, err
	}
	return c.readServed(ctx, served, all)
}

func (c *Client) readServed(ctx context.Context, served catalog, all []kinds.Kind) (text []byte, unread []Unread, err error) {
	texts := make([][]byte, len(all))
	errs := make([]error, len(all))
	var reads sync.WaitGroup
	for i, k := range all {
		reads.Go(func() { texts[i], errs[i] = c.readKind(ctx, k, served) })
	}
	reads.Wait()

	var missing []string
	for i, k := range all {
		if errs[i] == nil {
			continue
		}
		resource := strings.TrimSuffix(k.Resource+"."+k.Group, ".")
		unread = append(unread, Unread{
			Kind:     k.Name,
			Resource: resource,
			Policy:   k.Stored && k.Name != kinds.EgressGateway.Name, // that kind decides no verdict
			Foreign:  k.Versions == nil || strings.HasSuffix(k.Group, calico.Group),
			Err:      right{"list", resource, ""}.explain(errs[i]),
		})
		missing = append(missing, resource)
	}

	text = bytes.Join(texts, nil)
	if len(text) == 0 && len(unread) > 0 {
		return nil, nil, fmt.Errorf("cannot list %s: %w", strings.Join(missing, ", "), unread[0].Err)
	}
	return text, unread, ctx.Err()
}

func (c *Client) readKind(ctx context.Context, k kinds.Kind, served catalog) ([]byte, error) {
	version, err := served.version(k)
	if version == "" {
		return nil, err
	}

	var text []byte
	var unwritten error
	err = list(ctx, c, k.Path(version), "", func(o object) {
		whole := object{"apiVersion": k.APIVersion(version), "kind": k.Name} // the items of built-in kinds lack them
		maps.Copy(whole, o)
		trim(k, whole, c.keepsConfiguration && !hasTemplate(whole))
		document, err := marshal(k, whole)
		text = append(text, "---\n"...)
		text = append(text, document...)
		unwritten = errors.Join(unwritten, err)
	})
	if err = errors.Join(err, unwritten); err != nil {
		return nil, err
	}

	if len(text) > 0 && !slices.Contains(k.Versions, version) {
		return nil, fmt.Errorf("the cluster has objects of the kind %s (%s), which is not supported and may affect traffic", k.Name, k.APIVersion(version))
	}
	return text, nil
}

type object = map[string]any

// marshal returns a document of YAML. Only policies are shown to people, so the other kinds stay JSON, which is much quicker.
func marshal(k kinds.Kind, o object) ([]byte, error) {
	if k.Stored {
		return yaml.Marshal(o)
	}
	text, err := json.Marshal(o)
	return append(k8s.JSONAsYAML(text), '\n'), err
}

// field returns the object at a path, or nil.
func field(o object, path ...string) object {
	for _, name := range path {
		o, _ = o[name].(object)
	}
	return o
}

func keepOnly(o object, names ...string) {
	maps.DeleteFunc(o, func(name string, _ any) bool { return !slices.Contains(names, name) })
}

// trim removes large fields that decide no verdict. Some may hold secrets, such as the environment of a container.
func trim(k kinds.Kind, o object, keepsConfiguration bool) {
	delete(field(o, "metadata"), "managedFields")
	delete(field(o, "metadata", "annotations"), "kubectl.kubernetes.io/last-applied-configuration")
	if k.Stored {
		delete(o, "status")
		return
	}

	if k.Name == "CustomResourceDefinition" {
		keepOnly(field(o, "spec"), "conversion")
	}
	if k.Name == "ConfigMap" {
		trimConfigMap(o)
	}
	for _, name := range []string{"images", "containerStatuses", "initContainerStatuses"} {
		delete(field(o, "status"), name)
	}

	trimPodSpec(field(o, "spec"), keepsConfiguration)
	trimPodSpec(field(o, "spec", "template", "spec"), keepsConfiguration)
	trimPodSpec(field(o, "spec", "jobTemplate", "spec", "template", "spec"), keepsConfiguration)
}

func trimPodSpec(pod object, keepsConfiguration bool) {
	kept := []string{"name", "image", "ports", "restartPolicy", "startupProbe", "readinessProbe", "livenessProbe"}
	if keepsConfiguration {
		kept = append(kept, "command", "args", "env", "envFrom", "volumeMounts")
	} else {
		delete(pod, "volumes")
	}

	delete(pod, "ephemeralContainers")

	for _, name := range []string{"containers", "initContainers"} {
		containers, _ := pod[name].([]any)
		for _, item := range containers {
			container, _ := item.(object)
			ofCache := dnsCacheArgs(container)
			keepOnly(container, kept...)
			if ofCache != nil && !keepsConfiguration {
				container["args"] = ofCache
			}

			for _, name := range []string{"startupProbe", "readinessProbe", "livenessProbe"} {
				probe := field(container, name)
				keepOnly(probe, "httpGet", "tcpSocket", "grpc")
				keepOnly(field(probe, "httpGet"), "port")
			}
		}
	}
}

// dnsCacheArgs returns only those arguments that give NodeLocal DNSCache its addresses.
func dnsCacheArgs(container object) []string {
	var args, addrs []string
	items, _ := container["args"].([]any)
	for _, item := range items {
		args = append(args, fmt.Sprint(item))
	}
	for _, a := range standin.LocalIPs(args) {
		addrs = append(addrs, a.String())
	}

	if addrs == nil {
		return nil
	}
	return []string{standin.LocalIPFlag, strings.Join(addrs, ",")}
}
