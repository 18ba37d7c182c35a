package k8s

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
)

func TestAnEventIsNamedByItsKeyAndLiesBesideItsObject(t *testing.T) {
	for ofObject, want := range map[string]string{"shop": "shop", "": "default"} {
		e := Event{Key: "abc", Message: ofObject, About: corev1.ObjectReference{Namespace: ofObject}}.Object()
		require.Equal(t, "weir-ba7816bf8f01cfea414140de", e.Name, "the name that earlier releases give it")
		require.Equal(t, want, e.Namespace)
	}
}
