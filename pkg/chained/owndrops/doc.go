// Package owndrops remembers the packets that audit has let pass although Weir would drop them for a reason
// of its own, such as a foreign source address or multicast.
//
// No policy can allow such a packet, so it has no row in the history, and it opens no connection that an agent could
// list. Without this record, a check would give an all-clear before enforcement cuts it.
//
// # Neighbours
//
// pkg/flow/cell gives it each flow. pkg/chained/impact lists its entries, and pkg/conditions warns at
// once if such packets are dropped.
//
// # After a restart
//
// DATA-DIR/own-drops.json keeps the entries for as long as the history, because each change of mode restarts the agent.
package owndrops
