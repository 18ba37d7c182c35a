// Package testfile reads and runs tests of policies, which people keep next to the
// policies.
//
// # What
//
// A test is an object of kind PolicyTest in a YAML file, by habit one whose name
// ends in _test.yaml:
//
//	apiVersion: weir.net/v1
//	kind: PolicyTest
//	metadata: {name: shop}
//	namespaces:                       # beside those of the folder
//	  - {name: lab, labels: {team: lab}}
//	pods:                             # beside those of the folder
//	  - {namespace: lab, name: probe, labels: {app: probe}, ports: [{name: http, port: 80}]}
//	outside:
//	  - {name: customer, addresses: [203.0.113.10]}
//	expect:
//	  - {from: shop/frontend, to: shop/api, port: http, verdict: allow}
//	  - {from: [lab/probe, customer], to: shop/db, port: [5432, 7946/UDP], verdict: deny, rule: NetworkPolicy shop/db}
//
// from and to are pods (namespace/name, or a name that is unique), hosts, "node"
// for the local node, or addresses. port is a number or a name of the
// destination, with /UDP or /SCTP where it is not TCP, or ICMP. A list stands for
// each of its members. rule names the deciding policy: "KIND NAMESPACE/NAME",
// followed by "SECTION[INDEX]" for one of its rules, or "default deny" or "not isolated".
// family (IPv4 or IPv6) limits an expectation to one family; without it, all families
// that both ends have are checked.
//
// Either end may also be a CIDR or "world", and to may be a Service (svc:NAMESPACE/NAME:PORT)
// or an Ingress (ing:NAMESPACE/NAME), which need no port. The expectation must then hold for
// every connection that package target finds, so a mixed answer always fails.
//
// An expectation with http: {method, path, host, headers} or dns: NAME is about that request.
// serverName: NAME ("-" for none), with an optional ech: true, is about a TLS connection.
// names: [{name, addresses}] lists the answers of DNS servers; to may be such a name.
//
// Read reads, Run asks a simulate.Cluster, Report is printed as a table, JUnit
// and TAP.
//
// # Neighbours
//
// policy/k8s decodes strictly, offline/simulate judges, an agent skips the kind, "weir
// policy test" prints the results.
//
// # Rules
//
// Pure. An expectation that names something unknown fails; it is never skipped. A test
// without expectations is refused. "weir policy validate" reports a bad test as a
// problem; the agent skips all tests, whatever their content.
//
// # Try it
//
//	go test ./offline/testfile
package testfile
