package loader

// Router is the only shape of the programs for the packets that router pods forward. It is built in.
var Router = Shape{IPv4: true, IPv6: true, Kind: Kind{Source: "bpf_router.c", Hooks: []Hook{
	{Name: "from", Body: "weir_from_router"},
	{Name: "to", Body: "weir_to_router"},
}}}
