// Package staged says what the enforcement of some policies would do to recorded connections.
//
// It needs no staged kind of policy and no second verdict in the kernel: the history has all that a policy can see, so
// a file is judged against the last weeks at once, and nothing is applied that another plugin might enforce.
//
// A replay can show only recorded calls. So the check also repeats the warnings of a suggestion about what the record
// may lack (risks.go), and judges the calls that the objects of the cluster and of the files lead one to expect
// (expected.go).
//
// # A second engine
//
// Weir judges a packet when it leaves its pod, before the other plugin does. So the record has a blocked call as
// passed: with the client's verdict alone, or with both if the two pods share a node. CorrectBlocked judges the rows by
// the policies that the engine reads, and turns the calls that it has stopped into denials. All later readers of the
// record then see an ordinary denial.
//
// What was seen beats that prediction, because an engine may be installed and yet not work. A call stays passed if it
// is open, or if its last attempt has arrived from another node.
//
// A blocked call from a node or from outside leaves no row at all. UnseenByEngine names the earlier ones that may be
// affected.
//
// cli/recording supplies the record and the cluster. offline/denials and offline/suggest ask for the engine's verdicts.
package staged
