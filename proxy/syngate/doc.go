// Package syngate holds a client's SYN until its server has accepted, so that a dead server looks dead.
// Failover and Happy Eyeballs rely on that, and a listener completes every handshake.
//
// A socket filter keeps SYNs from the listener, and a raw socket gets them instead. The Gate dials the server, and
// then sends the SYN to itself with a mark that the filter lets pass. A failed dial is answered with a reset, and
// silence with silence.
//
// A dial lasts only while its client repeats the SYN. The raw socket also gets resets, so that the server's
// connection ends with a handshake that the client breaks off.
// If the client vanishes instead, it ends after 1.5 seconds. An ICMP error counts as a failed dial.
// At the limit of handshakes, dials older than a second make room until their next SYN.
//
// # Neighbours
//
// proxy/cmd takes the dialled connections. proxy/guard says which servers may be dialled.
//
// # Rules
//
// It needs CAP_NET_RAW. The filter belongs to the listener, so it must go before another process gets that.
package syngate
