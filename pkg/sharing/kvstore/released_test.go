package kvstore

import (
	"fmt"
	"maps"
	"testing"

	"github.com/stretchr/testify/require"
	etcd "go.etcd.io/etcd/client/v3"

	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/pkg/sharing/store/storetest"
	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestReleasedKeysOpenWhole(t *testing.T) {
	formats.Each(t, func(t *testing.T, f formats.Fixture) {
		const prefix = "weir/v1/default/"
		var keys map[string]string
		f.Decode("etcd.json", &keys)
		s := startServer(t)
		s.do(etcd.OpPut(prefix+"state/epoch", keys[prefix+"state/epoch"])) // older endpoints would not count
		for key, value := range keys {
			if key != prefix+"state/epoch" {
				s.do(etcd.OpPut(key, value))
			}
		}
		n := s.node("n3")
		var view storetest.View
		n.Await(t, "the first list", func(v storetest.View) bool {
			view.Identities, view.Endpoints = maps.Clone(v.Identities), maps.Clone(v.Endpoints)
			return true
		})
		require.Len(t, view.Identities, 3)
		require.Len(t, view.Endpoints, 3)
		for key, e := range view.Endpoints {
			formats.RequireWhole(t, []byte(keys[fmt.Sprintf("%sstate/endpoint/%s/%s", prefix, key.Node, key.Address)]), e)
			set := view.Identities[e.Identity]
			require.Equal(t, e.Set, store.SetName(set))
			require.Equal(t, e.Identity, s.node(e.Node).Number(t, set, 300))
		}
		for _, pair := range s.do(etcd.OpGet("", etcd.WithPrefix())).Get().Kvs {
			require.Contains(t, keys, string(pair.Key), "the same claims need no other keys")
		}
	})
}
