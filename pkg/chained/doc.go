// Package chained has the settings of chained mode, in which another plugin connects the pods.
//
// Weir then adds only policies and flows. A pod is audited or enforced, by its namespace.
//
// # Neighbours
//
// The agent and weir-cni share these types. The packages below do the work.
//
// # Rules
//
// Only the agent's settings and a label of the Namespace choose the mode of a pod. The roles admin and edit cannot
// change that label, and it never returns a namespace to audit that the settings enforce.
//
// # After a restart
//
// The settings and the labels are read again, and all endpoints follow them. Without the API server, the labels come from
// the objects that the last agent saved. If there are none, the node stays as it is.
package chained
