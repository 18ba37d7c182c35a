// Package routes tests pods that do more than follow their default route: VPN clients, routers, and
// clients of a link-local address of the node. It uses real agents and packets, because the result
// depends on the routing tables of both the pod and the node.
package routes
