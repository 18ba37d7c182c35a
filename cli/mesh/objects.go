package mesh

import (
	"fmt"
	"path"
	"strings"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/pkg/mesh/meshapi"
)

// accessLabel marks the accounts, rights and Secrets of one peer. Its value is the peer's name.
const accessLabel = "weir.net/access-for"

// The ClusterRoles that all peers share. The first two have a binding with the same name.
const (
	operatorRole = "weir-mesh-operator"
	agentRole    = "weir-mesh-agent"
	readerRole   = "weir-mesh-reader"
)

// The chart's service accounts.
const (
	operatorAccount = "weir-operator"
	agentAccount    = "weir"
)

const rbacVersion = rbacv1.GroupName + "/v1"

// readerName is that of the account by which a peer reads this cluster, of its binding, and of the Secret with its token.
func readerName(peer string) string { return "weir-reader-" + peer }

// secretName is that of the Secret by which this cluster reads a peer, and of the Role for it.
func secretName(peer string) string { return "weir-peer-" + peer }

type fields = map[string]any

// Object is an object of any kind.
type Object struct{ unstructured.Unstructured }

func newObject(apiVersion, kind, namespace, name string, more fields) Object {
	o := Object{unstructured.Unstructured{Object: more}}
	o.SetAPIVersion(apiVersion)
	o.SetKind(kind)
	o.SetNamespace(namespace)
	o.SetName(name)
	return o
}

func (o Object) path() string {
	plural, _ := meta.UnsafeGuessKindToResource(o.GroupVersionKind()) // right for the kinds of this package
	root := "/apis"
	if o.GetAPIVersion() == "v1" {
		root = "/api"
	}

	collection := plural.Resource
	if o.GetNamespace() != "" {
		collection = path.Join("namespaces", o.GetNamespace(), collection)
	}
	return path.Join(root, o.GetAPIVersion(), collection, o.GetName())
}

func (o Object) String() string { return o.GetKind() + " " + o.GetName() }

// YAML returns objects as documents.
func YAML(objects ...Object) (string, error) {
	var documents []string
	for _, o := range objects {
		text, err := yaml.Marshal(o.Object)
		if err != nil {
			return "", fmt.Errorf("print the %s: %w", o, err)
		}
		documents = append(documents, string(text))
	}
	return strings.Join(documents, "---\n"), nil
}

func clusterRole(name string, rules []rbacv1.PolicyRule) Object {
	return newObject(rbacVersion, "ClusterRole", "", name, fields{"rules": rules})
}

// binding gives a role to a service account of a namespace.
func binding(name string, role Object, namespace, account string) Object {
	return newObject(rbacVersion, role.GetKind()+"Binding", role.GetNamespace(), name, fields{
		"roleRef":  rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: role.GetKind(), Name: role.GetName()},
		"subjects": []rbacv1.Subject{{Kind: rbacv1.ServiceAccountKind, Namespace: namespace, Name: account}},
	})
}

// sharedObjects are those that a cluster gets with its first peer, and loses with the last.
func sharedObjects(namespace string) []Object {
	operator := clusterRole(operatorRole, meshapi.OperatorRules())
	agent := clusterRole(agentRole, meshapi.AgentRules())
	objects := []Object{
		operator, binding(operatorRole, operator, namespace, operatorAccount),
		agent, binding(agentRole, agent, namespace, agentAccount),
		clusterRole(readerRole, meshapi.ReaderRules()),
	}

	for _, text := range meshapi.CRDs() {
		var crd Object
		if err := yaml.Unmarshal([]byte(text), &crd.Object); err != nil {
			panic(err) // the text is a part of the program
		}
		objects = append(objects, crd)
	}
	return objects
}

// accessObjects let a peer read this cluster, and this cluster's operator read the peer's token.
func accessObjects(namespace, peer string) []Object {
	reader := readerName(peer)
	readSecret := newObject(rbacVersion, "Role", namespace, secretName(peer), fields{"rules": meshapi.SecretRules(secretName(peer))})

	objects := []Object{
		// The account comes first, because Kubernetes deletes the token of one that does not exist.
		newObject("v1", "ServiceAccount", namespace, reader, fields{"automountServiceAccountToken": false}),
		readerSecret(namespace, peer),
		binding(reader, clusterRole(readerRole, nil), namespace, reader),
		readSecret,
		binding(secretName(peer), readSecret, namespace, operatorAccount),
	}
	for _, o := range objects {
		o.SetLabels(map[string]string{accessLabel: peer})
	}
	return objects
}

// readerSecret gets the token of a peer's account from Kubernetes.
func readerSecret(namespace, peer string) Object {
	secret := newObject("v1", "Secret", namespace, readerName(peer), fields{"type": string(corev1.SecretTypeServiceAccountToken)})
	secret.SetAnnotations(map[string]string{corev1.ServiceAccountNameKey: readerName(peer)})
	secret.SetLabels(map[string]string{accessLabel: peer})
	return secret
}

func peerSecret(namespace, peer string, token, authority []byte) Object {
	data := map[string][]byte{meshapi.TokenKey: token, meshapi.CAKey: authority}
	secret := newObject("v1", "Secret", namespace, secretName(peer), fields{"data": data})
	secret.SetLabels(map[string]string{accessLabel: peer})
	return secret
}

// peerObject leaves out what the server and the operator write.
func peerObject(peer meshapi.WeirPeer) Object {
	spec, err := runtime.DefaultUnstructuredConverter.ToUnstructured(&peer.Spec)
	if err != nil {
		panic(err) // all its fields can be encoded
	}

	o := newObject(meshapi.APIVersion, meshapi.PeerKind, "", peer.Name, fields{"spec": spec})
	o.SetAnnotations(peer.Annotations)
	return o
}

// Objects returns all that a cluster gets for its peers, except the Secrets. It is the first member of each plan.
// They have no owner, because that is named by a UID, which a rebuilt cluster does not have.
func Objects(plans ...*Plan) ([]Object, error) {
	namespace := plans[0].sides[0].Namespace
	objects := sharedObjects(namespace)
	refusal := &Refusal{}
	for i, p := range plans {
		peer := p.Members[1]
		for _, earlier := range plans[:i] {
			refusal.checkApart(earlier.Members[1], peer)
		}
		objects = append(objects, accessObjects(namespace, peer.Name)...)
		objects = append(objects, peerObject(p.peer(1)))
	}
	return objects, refusal.orNil()
}
