package loader

// The hooks of NodePorts, as Shared names them.
const (
	HookFromOutside = "from"
	HookToOutside   = "to"
)

// NodePorts is the only shape of the programs that serve outside clients. It is built in.
var NodePorts = Shape{IPv4: true, IPv6: true, Kind: Kind{Source: "bpf_nodeport.c", Hooks: []Hook{
	{Name: HookFromOutside, Body: "weir_from_outside"},
	{Name: HookToOutside, Body: "weir_to_outside"},
}}}
