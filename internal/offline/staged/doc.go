// Package staged says what the enforcement of some policies would do to recorded connections.
//
// It needs no staged kind of policy and no second verdict in the kernel: the history has all that a policy can see, so a
// file is judged against the last weeks at once, and nothing is applied that another plugin might enforce.
//
// A replay can show only recorded calls. So the check also repeats the warnings of a suggestion about what the record may
// lack (risks.go), and judges the calls that the objects of the cluster and of the files lead one to expect (expected.go).
package staged
