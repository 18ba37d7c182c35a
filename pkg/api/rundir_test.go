package api

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/pkg/util/atomicfile"
)

func TestN25WhatStandsInThePlaceOfTheRunDirectorysLockIsSetAside(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.MkdirAll(filepath.Join(dir, v1.AgentLock, "x"), 0o755))
	held, err := HoldRunDir(dir)
	require.NoError(t, err)
	defer held.Close()
	aside, err := atomicfile.ListAside(dir)
	require.NoError(t, err)
	require.Len(t, aside, 1)
	_, err = HoldRunDir(dir)
	require.ErrorContains(t, err, "in use by another agent")
}
