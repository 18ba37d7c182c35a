package loader

// Forwarded is the only shape of the programs that find the addresses of kube-proxy's clients. It is built in.
// Its hooks are the slots of weir_forwarding.
var Forwarded = Shape{IPv4: true, IPv6: true, Kind: Kind{Source: "bpf_forwarded.c", Hooks: []Hook{
	{Name: "pod", Body: "weir_note_client"},
	{Name: "tunnel", Body: "weir_tell_client"},
}}}
