//go:build !linux

package k8s

import "net"

// limitRetransmission does nothing, because agents run only on Linux.
func limitRetransmission(*net.TCPConn) error { return nil }
