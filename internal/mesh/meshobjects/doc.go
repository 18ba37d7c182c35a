// Package meshobjects reads the objects that join clusters, for the commands without an agent: WeirPeer,
// ServiceExport, and the annotations of a global Service.
//
// # Neighbours
//
// pkg/filesource keeps these objects among those that it leaves out. cli/folder takes a cluster's peers
// and shared Services from them, and internal/offline/changes names their changes.
//
// # Rules
//
// Pure. Fields that an API server would refuse count as missing.
package meshobjects
