// Package announce tells a routing daemon which load balancer addresses this node can serve. It
// does so by routes in a kernel table: daemons can read these, and they outlive the agent, as the
// frontends do.
//
// An Announcer joins the plans of all Services that share an address, and keeps a route for the
// address if one of them wants it and none has a veto. A change costs only its own addresses.
// A Speaker tells weir-speaker the served addresses by a file, and reads its status.
//
// # Neighbours
//
// pkg/service/loadbalancer judges each Service, and pkg/service passes its plan on after it has written
// the frontends. pkg/datapath/route writes the routes, and pkg/datapath/upkeep calls Repair.
//
// # Rules
//
// A route is added only when the programs are attached and the frontends are written. The routes
// of other programs are left alone.
//
// # After a restart
//
// The routes stay as they are until the first plans arrive, however long that takes. Then those
// without a Service go, and those in the table of a former setting. Nothing is stored.
package announce
