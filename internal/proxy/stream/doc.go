// Package stream forwards TCP streams so that idle connections cost next to nothing: a proxy has
// far more of those than of busy ones.
//
// A Conn borrows its read buffer only while it has unread bytes. If it stays silent, its goroutine
// ends too, and a shared epoll instance starts another when bytes arrive. A Tunnel copies both
// directions that way.
//
// While the proxy waits for a server, it notices a client's reset within a second, and passes it on.
//
// # Neighbours
//
// The HTTP and TLS sides of weir-proxy use it.
//
// # Rules
//
// One goroutine at a time reads a Conn, and one writes it. Any may close it, which resumes a
// parked reader. The read deadline belongs to the Conn.
//
// # After a restart
//
// Connections end with their process, unless their Tunnel has moved.
package stream
