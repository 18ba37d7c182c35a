package cmd

import (
	"context"
	"crypto/rand"
	"sync"

	corev1 "k8s.io/api/core/v1"

	"github.com/weirnet/weir/operator/lbipam"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/service/lbconfig"
)

// newPools starts the watches of the controller, in goroutines of the group.
func (o *operator) newPools(ctx context.Context, group *sync.WaitGroup, client *k8s.Client) *lbipam.Controller {
	services := k8s.At[lbconfig.Service](client, "/api/v1/services")
	return &lbipam.Controller{
		Watcher: lbconfig.NewWatcher(lbconfig.Sources{
			Services: services.Cache(ctx, group),
			Nodes:    k8s.At[lbconfig.Node](client, "/api/v1/nodes").Cache(ctx, group),
			Watch: func(path string) lbconfig.Cache[lbconfig.Object] {
				return k8s.At[lbconfig.Object](client, path).Cache(ctx, group)
			},
			NotFound: k8s.NotFound,
		}),
		Services: services,
		Objects:  func(path string) lbipam.Resource[lbconfig.Object] { return k8s.At[lbconfig.Object](client, path) },
		Event: func(ctx context.Context, e corev1.Event) error {
			_, err := k8s.At[corev1.Event](client, "/api/v1/namespaces/"+e.Namespace+"/events").Create(ctx, e)
			return err
		},
		IgnoreRace: k8s.IgnoreRace,
		Log:        o.log,
	}
}

// ensureSpeakerKey puts a key for the speakers' gossip into their Secret, unless it has one.
func (o *operator) ensureSpeakerKey(ctx context.Context, client *k8s.Client) error {
	secrets := k8s.At[corev1.Secret](client, "/api/v1/namespaces/"+o.certificates.Namespace+"/secrets")
	secret, err := secrets.Get(ctx, o.speakerSecret)
	if err != nil || len(secret.Data["key"]) > 0 {
		return err
	}
	secret.StringData = map[string]string{"key": rand.Text()}
	_, err = secrets.Update(ctx, secret)
	return err
}
