// Package stream forwards the TCP streams of weir-proxy's HTTP and TLS sides so that idle connections cost next to
// nothing: a proxy has far more of those than of busy ones.
//
// A Conn borrows its read buffer only while it has unread bytes. If it stays silent, its goroutine ends too, and a
// shared epoll instance starts another when bytes arrive. A Tunnel copies both directions that way.
//
// While the proxy waits for a server, it notices a client's reset within a second, and passes it on.
//
// # Rules
//
// One goroutine at a time reads a Conn, and one writes it. Any may close it, which resumes a parked reader. The read
// deadline belongs to the Conn.
//
// # After a restart
//
// Connections end with their process, unless they have moved. Tunnels moves the TLS connections and HTTP/1 tunnels of a
// proxy to its successor, because they may last for weeks, and their clients cannot be asked to reconnect.
//
// Each tunnel moves over a unix connection of its own: both sockets, a description in JSON, and one byte in return.
// Exactly one process goes on. The receiver does if it could send that byte, and the sender does if it cannot get it
// after it has shut its reading side.
package stream
