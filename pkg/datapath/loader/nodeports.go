package loader

// The hooks of NodePorts, as Shared names them.
const (
	HookFromOutside = "from"
	HookToOutside   = "to"
)

// NodePorts is the shape of the programs that serve outside clients on Ethernet devices. It is built in.
var NodePorts = Shape{IPv4: true, IPv6: true, Kind: Kind{Source: "bpf_nodeport.c", Hooks: []Hook{
	{Name: HookFromOutside, Body: "weir_from_outside"},
	{Name: HookToOutside, Body: "weir_to_outside"},
}}}

// NodePortsL3 is NodePorts for devices without a link-layer header. It is built in.
var NodePortsL3 = Shape{IPv4: true, IPv6: true, Kind: Kind{Source: "bpf_nodeport_l3.c", Hooks: NodePorts.Kind.Hooks}}
