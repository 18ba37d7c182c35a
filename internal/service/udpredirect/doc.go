// Package udpredirect leads the node's connected UDP sockets to another backend when theirs is gone.
//
// The socket hooks choose a backend in connect, and no hook sees the later datagrams of such a
// socket. Disconnecting it would cut a process that never connects again, as most clients of
// statsd and syslog. So each of these few sockets gets an nftables rule, which translates the former
// backend to a present one, or refuses the datagram. The table, weir_sockets, exists only while it has
// rules, and they stay while the agent is down.
package udpredirect
