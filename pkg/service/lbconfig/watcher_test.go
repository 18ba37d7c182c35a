package lbconfig

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

type fakeCache[T any] struct {
	objects []T
	err     error
	waiting bool
}

func (c *fakeCache[T]) All() ([]T, error) { return c.objects, c.err }
func (c *fakeCache[T]) Listed() bool      { return !c.waiting }
func (c *fakeCache[T]) Revision() uint64  { return 1 }

func TestAKindWithoutV2IsReadInV2alpha1AndNeverTakenForEmpty(t *testing.T) {
	alpha := &fakeCache[Object]{objects: make([]Object, 1), waiting: true}
	w := NewWatcher(Sources{Services: &fakeCache[Service]{}, Nodes: &fakeCache[Node]{}, NotFound: os.IsNotExist,
		Watch: func(path string) Cache[Object] {
			switch {
			case strings.Contains(path, "/v2alpha1/"):
				return alpha
			case strings.Contains(path, "l2"):
				return &fakeCache[Object]{err: os.ErrNotExist}
			}
			return &fakeCache[Object]{}
		}})
	_, err := w.Cluster()
	require.ErrorIs(t, err, ErrNotListed)

	alpha.waiting = false
	c, err := w.Cluster()
	require.NoError(t, err)
	require.Len(t, c.Objects, 1)
	require.Equal(t, "/apis/cilium.io/v2alpha1/ciliuml2announcementpolicies", w.Path(c.Objects[0].Kind))

	alpha.err = errors.New("forbidden")
	_, err = w.Cluster()
	require.ErrorIs(t, err, alpha.err)
}
