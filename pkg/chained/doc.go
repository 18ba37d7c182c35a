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
// Only settings of the agent choose the mode of a pod, so no tenant can change it.
//
// # After a restart
//
// The settings are read again, and all endpoints follow them.
package chained
