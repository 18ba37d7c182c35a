package main

import (
	"os"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func TestACallThatOnlyLinuxHasIsFoundInAnImportAndInATest(t *testing.T) {
	for file, text := range map[string]string{
		"library/call.go": "package library\nfunc call() { Mount() }",
		"top_test.go":     "package top\nimport \"top/library\"\nfunc call() { library.Mount() }",
	} {
		t.Run(file, func(t *testing.T) {
			t.Setenv("GOWORK", "off") // a workspace of the machine does not list the module below
			t.Chdir(t.TempDir())
			require.NoError(t, os.CopyFS(".", fstest.MapFS{
				"go.mod":                 {Data: []byte("module top")},
				"top.go":                 {Data: []byte("package top\nimport _ \"top/library\"")},
				"library/doc.go":         {Data: []byte("package library")},
				"library/mount_linux.go": {Data: []byte("package library\nfunc Mount() {}")},
				file:                     {Data: []byte(text)},
			}))

			require.NoError(t, check("linux", []string{"."}))
			require.ErrorContains(t, check("darwin", []string{"."}), "does not compile for darwin")
		})
	}
}
