package loader

// The hooks of Overlay, as Shared names them.
const (
	HookFromOverlay = "from"
	HookToOverlay   = "to"
)

// Overlay is the only shape of the programs on the VXLAN device. It is built in.
var Overlay = Shape{IPv4: true, IPv6: true, Kind: Kind{Source: "bpf_overlay.c", Hooks: []Hook{
	{Name: HookFromOverlay, Body: "weir_from_overlay"},
	{Name: HookToOverlay, Body: "weir_to_overlay"},
}}}
