// Package impact lists the open connections that enforcement or an uninstall would end. It asks the policies and
// not past events, because an idle connection has none. Only the packets that no policy can allow come from
// events (pkg/chained/owndrops).
//
// Reporter answers GET /disruptions, which weir check enforcement prints.
//
// # Neighbours
//
// pkg/chained/connections lists the connections, and pkg/why judges them.
//
// # Rules
//
// It changes nothing. Each node reports only the verdicts of its own pods.
//
// # Try it
//
//	make build && WEIR_KERNEL_TESTS=1 go test ./test/chained -run Adopt
package impact
