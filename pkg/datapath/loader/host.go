package loader

// The hooks of Host, as Shared names them.
const (
	HookToNode   = "input"
	HookFromNode = "postrouting"
)

// Host is the only shape of the programs of host policy. It is built in.
var Host = Shape{IPv4: true, IPv6: true, Kind: Kind{Source: "bpf_host.c", Hooks: []Hook{
	{Name: HookToNode, Body: "weir_to_node"},
	{Name: HookFromNode, Body: "weir_from_node"},
}}}
