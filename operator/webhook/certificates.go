package webhook

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"sync/atomic"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/util/cert"

	"github.com/weirnet/weir/operator/certs"
)

const renewBefore = 365 * 24 * time.Hour / 3

var (
	secrets        = schema.GroupVersionResource{Version: "v1", Resource: "secrets"}
	configurations = schema.GroupVersionResource{Group: "admissionregistration.k8s.io", Version: "v1", Resource: "validatingwebhookconfigurations"}
	mutations      = configurations.GroupVersion().WithResource("mutatingwebhookconfigurations")
)

// Certificates keeps the certificate that all replicas serve. It is safe for concurrent use.
type Certificates struct {
	Client            dynamic.Interface
	Namespace, Secret string // the Secret must exist, and may be empty
	Configuration     string // a ValidatingWebhookConfiguration with one webhook
	Mutating          string // a MutatingWebhookConfiguration with one webhook; empty: none

	current atomic.Pointer[tls.Certificate]
}

// Get is a tls.Config.GetCertificate. It fails until Sync has succeeded once.
func (c *Certificates) Get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	if pair := c.current.Load(); pair != nil {
		return pair, nil
	}
	return nil, errors.New("the webhook has no certificate yet; see the operator's log")
}

// Sync replaces the Secret's certificate if it is missing, damaged, old or for another host,
// and puts it into the caBundle. It fails with a conflict if another replica writes first.
func (c *Certificates) Sync(ctx context.Context) error {
	// The configuration is read before the Secret, so a stale bundle cannot replace a newer one.
	validating, err := c.read(ctx, configurations, c.Configuration)
	if err != nil {
		return err
	}
	var mutating *configuration
	var errMutating error // it must not keep the policies from being checked
	if c.Mutating != "" {
		mutating, errMutating = c.read(ctx, mutations, c.Mutating)
	}

	pair, bundle, err := c.syncSecret(ctx, hostOf(validating.hook))
	if err != nil {
		return fmt.Errorf("keep the certificate in the Secret %s/%s: %w", c.Namespace, c.Secret, err)
	}
	if err := validating.trust(ctx, bundle); err != nil {
		return err
	}
	if mutating != nil {
		errMutating = mutating.trust(ctx, bundle)
	}
	c.current.Store(&pair)
	return errMutating
}

// configuration is a stored configuration with one webhook.
type configuration struct {
	client dynamic.ResourceInterface
	object *unstructured.Unstructured
	hook   map[string]any // a part of object
}

func (c *Certificates) read(ctx context.Context, resource schema.GroupVersionResource, name string) (*configuration, error) {
	client := c.Client.Resource(resource)
	object, err := client.Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil, fmt.Errorf("read the webhook's configuration: %w", err)
	}
	hooks, _ := object.Object["webhooks"].([]any)
	if len(hooks) != 1 {
		return nil, fmt.Errorf("the %s %s has %d webhooks instead of one; check --webhook-configuration", object.GetKind(), name, len(hooks))
	}
	hook, _ := hooks[0].(map[string]any)
	return &configuration{client, object, hook}, nil
}

// trust stores the caBundle, if it differs.
func (c *configuration) trust(ctx context.Context, bundle string) error {
	if text(c.hook, "clientConfig", "caBundle") == bundle {
		return nil
	}
	if err := unstructured.SetNestedField(c.hook, bundle, "clientConfig", "caBundle"); err != nil {
		return err
	}
	if _, err := c.client.Update(ctx, c.object, metav1.UpdateOptions{}); err != nil {
		return fmt.Errorf("write the caBundle: %w", err)
	}
	return nil
}

// syncSecret returns the certificate to serve, and the certificates to trust in base64.
func (c *Certificates) syncSecret(ctx context.Context, host string) (pair tls.Certificate, bundle string, err error) {
	client, encode := c.Client.Resource(secrets).Namespace(c.Namespace), base64.StdEncoding.EncodeToString
	secret, err := client.Get(ctx, c.Secret, metav1.GetOptions{})
	if err != nil {
		return pair, "", err
	}
	data := func(key string) []byte {
		value, _ := base64.StdEncoding.DecodeString(text(secret.Object, "data", key)) // the API server has checked it
		return value
	}
	pair, err = tls.X509KeyPair(data("tls.crt"), data("tls.key"))
	if err != nil || time.Until(pair.Leaf.NotAfter) < renewBefore || pair.Leaf.VerifyHostname(host) != nil {
		chain, key, err := certs.SelfSigned(host) // not client-go's, whose RSA keys can outlast ctx on a busy node
		if err != nil {
			return pair, "", err
		}
		secret.Object["data"] = map[string]any{"tls.crt": encode(chain), "tls.key": encode(key), "previous.crt": encode(certificatesIn(data("tls.crt")))}
		if _, err := client.Update(ctx, secret, metav1.UpdateOptions{}); err != nil {
			return pair, "", err
		}
		if pair, err = tls.X509KeyPair(chain, key); err != nil {
			return pair, "", err
		}
	}
	return pair, encode(slices.Concat(certificatesIn(data("tls.crt")), certificatesIn(data("previous.crt")))), nil
}

// certificatesIn returns the certificates of a PEM text without its other blocks, such as a
// key. It returns nothing for a damaged text.
func certificatesIn(pem []byte) []byte {
	certificates, _ := cert.ParseCertsPEM(pem)
	out, _ := cert.EncodeCertificates(certificates...)
	return out
}

// hostOf returns the name or address that the API server expects in a webhook's certificate.
func hostOf(hook map[string]any) string {
	if u, err := url.Parse(text(hook, "clientConfig", "url")); err == nil && u.Host != "" {
		return u.Hostname()
	}
	return text(hook, "clientConfig", "service", "name") + "." + text(hook, "clientConfig", "service", "namespace") + ".svc"
}

func text(object map[string]any, path ...string) string {
	value, _, _ := unstructured.NestedString(object, path...)
	return value
}
