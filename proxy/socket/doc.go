// Package socket opens the transparent sockets of weir-proxy.
//
// # What
//
// Listeners receive the traffic for any address. Dial connects to a server with the client's
// address, and a Datagrams answers with the server's, as does RefuseDatagram. Send and Receive pass
// sockets to another process. Enter moves the process into a network namespace. A Conn reads and writes without
// waking another thread.
//
// # Neighbours
//
// proxy/cmd uses it in the namespace that pkg/proxy makes.
//
// # Rules
//
// A socket that sends UDP answers is never connected: it would receive the client's next
// query before the listener is chosen.
//
// # After a restart
//
// Sockets end with their last process.
//
// # Try it
//
//	go test ./test/l7
package socket
