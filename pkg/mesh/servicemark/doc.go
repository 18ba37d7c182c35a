// Package servicemark names the marks on the objects that the operator writes for the Services of a mesh.
//
// It imports no API types, so the agent and the commands recognise these objects without the types of the
// Multi-Cluster Services API. operator/mesh/services sets the marks.
package servicemark
