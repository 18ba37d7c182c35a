// Package purgemap lists the addresses whose flows belong to a former owner (weir_purges, weir_purgetime).
//
// A hash cannot be searched by one address, so deleting a pod's flows means reading all flows of the node.
// Instead, a CNI ADD or DEL writes one entry here. From then on the programs (bpf/lib/purges.h) and the
// readers of pkg/maps/ctmap take the older flows of that address for absent. The next regular sweep deletes
// them, and then the entry. The maps are pinned, so this also holds while no agent runs.
package purgemap
