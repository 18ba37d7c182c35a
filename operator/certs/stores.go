package certs

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"

	"github.com/weirnet/weir/pkg/util/atomicfile"
)

// SyncFolder keeps ca.crt and ca.key in the folder authority, and ca.crt, tls.crt and tls.key
// in the folder out. names are DNS names or IP addresses. It returns the paths that it wrote.
func SyncFolder(authority, out string, names []string, now time.Time) (written []string, err error) {
	if len(names) == 0 || slices.Contains(names, "") {
		return nil, errors.New("a certificate needs a name; give --name")
	}
	// Keys are written first: the next run makes a missing certificate.
	paths := []string{authority + "/ca.key", authority + "/ca.crt", out + "/tls.key", out + "/tls.crt", out + "/ca.crt"}
	f, before := files{}, map[string]string{}
	for _, path := range slices.Backward(paths) { // the authority's ca.crt wins
		text, err := os.ReadFile(path)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, err
		}
		f[filepath.Base(path)], before[path] = string(text), string(text)
	}
	if f["ca.crt"] == "" && before[out+"/ca.crt"] != "" {
		return nil, fmt.Errorf("%s has a ca.crt, but %s holds no authority; check --authority, or remove that file to get a new authority", out, authority)
	}
	if err := f.renew(names, now); err != nil {
		return nil, fmt.Errorf("%s: %w", authority, err)
	}
	for _, path := range paths {
		text := f[filepath.Base(path)]
		if text == before[path] {
			continue
		}
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return written, err
		}
		if err := atomicfile.Write(path, []byte(text), 0o600); err != nil {
			return written, err
		}
		written = append(written, path)
	}
	return written, nil
}

// SyncSecret keeps an authority and a certificate for AgentName in a Secret, which must exist
// and may be empty. It fails with a conflict if another replica writes first.
func SyncSecret(ctx context.Context, client dynamic.Interface, namespace, name string) error {
	secrets := client.Resource(schema.GroupVersionResource{Version: "v1", Resource: "secrets"}).Namespace(namespace)
	secret, err := secrets.Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return err
	}
	f := files{}
	stored, _, _ := unstructured.NestedStringMap(secret.Object, "data")
	for key, value := range stored {
		text, _ := base64.StdEncoding.DecodeString(value) // the API server has checked it
		f[key] = string(text)
	}
	before := maps.Clone(f)
	if err := f.renew([]string{AgentName}, time.Now()); err != nil {
		return fmt.Errorf("the Secret %s/%s: %w", namespace, name, err)
	}
	if maps.Equal(f, before) {
		return nil
	}
	data := map[string]any{}
	for key, text := range f {
		data[key] = base64.StdEncoding.EncodeToString([]byte(text))
	}
	secret.Object["data"] = data
	_, err = secrets.Update(ctx, secret, metav1.UpdateOptions{})
	return err
}
