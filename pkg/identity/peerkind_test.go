package identity

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestANumberIsAPodOrANodeOrNeither(t *testing.T) {
	type kind struct{ pod, node bool }
	for id, want := range map[NumericIdentity]kind{
		MinimalNumericIdentity:     {pod: true},
		MaxNumericIdentity + 1:     {pod: true}, // a provisional number
		ReservedHost:               {node: true},
		ReservedRemoteNode:         {node: true},
		ReservedKubeAPIServer:      {node: true},
		MinRemoteNodeIdentity:      {node: true},
		MinimalNumericIdentity - 1: {},
		ReservedUnknownPod:         {},
		ReservedWorld:              {},
		MinLocalIdentity:           {},
	} {
		assert.Equal(t, want, kind{pod: IsPod(id), node: IsNode(id)}, id)
	}
}
