package loader

// Sockets is the only shape of the programs that balance Services for the node's sockets.
// It is built in. Attach its hooks in this order: those for replies come first.
var Sockets = Shape{IPv4: true, IPv6: true, Kind: Kind{Source: "bpf_sock.c", Hooks: []Hook{
	{Name: "release", Body: "weir_release"},
	{Name: "recvmsg4", Body: "weir_recvmsg4"},
	{Name: "recvmsg6", Body: "weir_recvmsg6"},
	{Name: "getpeername4", Body: "weir_getpeername4"},
	{Name: "getpeername6", Body: "weir_getpeername6"},
	{Name: "sendmsg4", Body: "weir_sendmsg4"},
	{Name: "sendmsg6", Body: "weir_sendmsg6"},
	{Name: "connect4", Body: "weir_connect4"},
	{Name: "connect6", Body: "weir_connect6"},
}}}
