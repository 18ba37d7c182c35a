// Package cell is the agent's module for the sources of policies and pods.
//
// # What
//
// The module "source": the tables of pods, namespaces and nodes, the pipeline that fills them and
// the repository, and the watcher of folders. With an API server, also its mirror (pkg/k8s).
//
// # Neighbours
//
// Endpoints learn of changes through ingest.Endpoints; the API changes policies
// through filesource.Source.
//
// # Rules
//
// Wiring only: constructors open and read, steps start.
// All sources are read before an endpoint is restored.
//
// # After a restart
//
// See pkg/source/filesource: last good versions are read at the first scan.
//
// # Try it
//
//	bin/weir-agent hive
//	go test ./daemon/cmd -run TestEachModuleStartsAlone
package cell
