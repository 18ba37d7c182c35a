// Package formats holds a sample of every stored format, as the programs of a release wrote it.
//
// testdata/COMMIT has what one node of the scene of test/formats stored: its directories data and
// run, lab.json, an export of flows, the marks of its links, the keys of etcd and Weir's own
// Kubernetes objects. Its folders mesh, egress, cluster, policies and defaults come from slower scenes, which have the tag soak.
// Each gives a copy to a test. After adding a commit to test/compat/releases.txt, write its folder as root:
//
//	go test -tags soak ./test/formats -run TestTheProgramsStore -release COMMIT
//
// That builds the release, unless -programs names a folder with its programs. Without -release, these
// tests run the programs of "make build", and fail if they no longer store a file or a field of the last release.
//
// # Neighbours
//
// The tests that open the samples are in released*_test.go of each format's package, because
// most readers are private. They read a sample, write it again and compare the content.
// test/node upgrades from the pinned maps of each release, and from the files of the first one.
//
// # Rules
//
// The keys of WireGuard and of the speakers were made for the scene, and protect nothing. Tokens are removed.
// No command writes the keys of mesh/repository/.weir.yaml, so the release has only read that file.
// The scenes themselves have written defaults/namespaces.json, and egress/second-uplink/policy.yaml, which is the input for the listings beside it.
// The folder of a release never changes. A new format needs a step in the scene that writes it.
// testdata/history-1 belongs to no release: it is a made-up history of version 1, with widened rows and requests.
// pkg/history/copies has a further sample of a WeirHistory, with many rows.
//
// # Try it
//
//	go test -run Released $(git ls-files '*/released*_test.go' | sed 's|^|./|; s|/[^/]*$||')
package formats
