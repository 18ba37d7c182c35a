// Package docs checks that README.md and the pages of docs/ are true.
//
// # What
//
// The words behind the opening fence of a block say how it is tested:
//
//	sh                    commands; each ends with 0, or with the N of a comment "# ... (exit N)"
//	sh root               the same as root, with the programs of "make build", in new namespaces
//	text output           lines that the block before it printed; a line "..." leaves some out
//	LANGUAGE PATH         a file for the commands after it
//	LANGUAGE test=NAME    the test NAME reads the page and checks the block
//	yaml config           settings of another program (also json); only the syntax is checked
//
// One bash runs the blocks of a page in their order, in a folder with a copy of examples/.
// A command is one line, unless the line ends with \, | or &&. Links, names of tests, the
// messages of docs/troubleshooting.md and the pictures are checked too. Chromium checks the search
// and the anchors of the built site; if SCREENSHOTS names a folder, it gets pictures of them.
//
// "go generate" draws the pictures, and writes the tables of lint codes and of warnings. The latter come from
// pkg/health/codes.yaml, which must have exactly the codes of the Go source.
//
// A string of a program or a template of the chart cites the manual as site_url of mkdocs.yml, followed
// by PAGE/#ANCHOR. The section must exist, and the name of a file in docs/ is an error there.
// Chromium also opens each address that a release prints; install/site-redirects.txt keeps those of former pages alive.
//
// In docs/policy.md, the block "yaml cast" is the pods, namespaces and nodes of all
// examples. Every other YAML block is put beside it, and the "verdicts" block
// after it lists the expected results, one per line:
//
//	shop/web -> shop/db 5432: allow      a connection, PORT or PORT/PROTO
//	a/b -> a/c 80 GET /x: deny           a request, or "query NAME"; weir policy explain judges it
//	lint: WL101 WL301                    what weir policy lint finds, in order of lines
//	refused: has no rule                 a part of the reason why it is refused
//
// An end is a pod, a node, or an address. Without a lint line, lint must find nothing.
//
// # Neighbours
//
// offline/folder reads the YAML, offline/simulate judges and policy/oracle judges
// again; cli/cmd lints.
//
// # Rules
//
// Any other block is an error. So are an example without verdicts and a verdict that
// cannot be read.
//
// # Try it
//
//	go test ./test/docs
package docs

//go:generate go test -run "Current$" . -update
