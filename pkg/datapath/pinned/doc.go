// Package pinned is the set of pinned maps that the programs of an agent share.
//
// # What
//
// Recover puts back pins that are gone while programs use their maps. Open opens each map below an agent's root or creates it; Named gives them to the
// loader by their names in C. TakeOver ends the change of a map's size. The maps of the
// proxy exist only after OpenL7 was called once (l7.go).
//
// # Neighbours
//
// pkg/maps/* make the maps. pkg/datapath/cell and
// cli/trial open them and pass each map to its users.
//
// # Rules
//
// All maps are open, or none. Close leaves the pins.
//
// # After a restart
//
// Each map is recognised by its pin path. The target of the symbolic link "layout" beside the
// pins is their layout number (back.go); maps of a later layout than ours are refused, and
// nothing is changed. A map of a former layout (layouts.go) is replaced at Open, and its
// entries are converted. Programs of the former agent go on with the former map, as it
// was then, until their endpoint is built again; what they write to it is not converted.
// Connections are the exception: they are shared, see maps/ctmap. Policy words and
// policies are always replaced together. Convert goes back to a former layout.
//
// A map of an unknown layout is pinned as NAME_aside1 and replaced by an empty one; its
// endpoints go on with their programs until they are built. Such maps are listed in Replaced.
//
// A changed size of weir_ipcache, weir_ct4, weir_ct6 and weir_events takes effect at
// Open: a new map takes the pin, all endpoints' programs are loaded again,
// and once no program uses the former map, TakeOver moves its remaining
// content and removes it. A changed limit on the size of policies needs no new map.
//
// # Try it
//
//	go test ./pkg/datapath/pinned
package pinned
