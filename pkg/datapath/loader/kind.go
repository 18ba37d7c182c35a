package loader

import "io"

// callsMap is the program array through which entry programs jump into their bodies.
const callsMap = "weir_calls"

// Kind tells the loader what it must know of an object: the file that it is
// compiled from, and its programs.
type Kind struct {
	Source string // file in the folder of the sources, for example bpf_lxc.c
	Hooks  []Hook // index = slot of the program array, as far as it has slots
}

// Hook is a place in the kernel to which an object attaches one program: on a device, or
// only in the program array, where other programs jump to it.
type Hook struct {
	Name  string // on a device "from" (ingress) or "to" (egress); the body's pin has this name too
	Body  string // the program that is loaded once per shape
	Entry string // the program that is loaded once per endpoint and jumps into the body; empty: there is none
}

// pod is the kind of the programs on the host side of a pod's veth.
var pod = Kind{Source: "bpf_lxc.c", Hooks: []Hook{
	{Name: "from", Body: "weir_from_body", Entry: "weir_from_container"},
	{Name: "to", Body: "weir_to_body", Entry: "weir_to_container"},
	{Name: "fast4", Body: "weir_from_fast4"},
	{Name: "fast6", Body: "weir_from_fast6"},
	{Name: "tunnel", Body: "weir_to_tunnel"},
	{Name: HookUplink, Body: "weir_from_netdev"},
}}

// HookUplink names the program for the node's uplinks in the result of Shared.
const HookUplink = "uplink"

// hash writes all that makes the object, or its pins, another one.
func (k Kind) hash(w io.Writer) {
	field(w, k.Source)
	for _, h := range k.Hooks {
		field(w, h.Name)
		field(w, h.Body)
		field(w, h.Entry)
	}
}

func (k Kind) bodies() (names []string) {
	for _, h := range k.Hooks {
		names = append(names, h.Body)
	}
	return names
}

func (k Kind) entries() (names []string) {
	for _, h := range k.Hooks {
		if h.Entry != "" {
			names = append(names, h.Entry)
		}
	}
	return names
}

// hasEntries reports whether endpoints have programs of their own, which need a program array.
func (k Kind) hasEntries() bool { return len(k.entries()) > 0 }
