// Package formats plays scenes in which real programs write every stored format. It records the
// samples of pkg/testutils/formats for a release, and checks that the tree still stores all of them.
package formats
