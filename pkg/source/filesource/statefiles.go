package filesource

import (
	"context"
	"path/filepath"

	"github.com/weirnet/weir/pkg/source/ingest"
	build "github.com/weirnet/weir/pkg/version"
)

// Files in the state directory.
const (
	serversFile  = "servers.json"
	snapshotFile = "api-server.json.gz"
)

// stateFile returns the path of such a file; empty: there is no state directory.
func (s *Source) stateFile(name string) string {
	if s.cfg.StateDir == "" {
		return ""
	}
	return filepath.Join(s.cfg.StateDir, name)
}

// RunDrains ends the rights of the servers that have left their Service, once their connections have ended.
// It runs until ctx ends, and needs Config.Drains and a first Scan.
func (s *Source) RunDrains(ctx context.Context, oldest ingest.OldestConnections) {
	s.pipeline.Load().RunDrains(ctx, oldest)
}

// stamp ties a snapshot to this build, whose Go types it has, to the kernel's maps, and to the mirror's record.
func (s *Source) stamp(record string) string {
	return build.String() + "\n" + s.cfg.Boot + "\n" + record
}

// SaveSnapshot lets the next agent start without the API server, if that sends nothing more. record must change
// whenever an agent of any release has read the server. Before the first Scan it does nothing.
func (s *Source) SaveSnapshot(record string) {
	if isSynced, _ := s.cfg.Tables.Synced(s.cfg.Tables.DB.ReadTxn()); !isSynced {
		return
	}
	if err := s.pipeline.Load().SaveSnapshot(s.stamp(record)); err != nil {
		s.cfg.Logger.Warn("The next agent cannot start without the API server", "error", err)
	}
}

// RestoreSnapshot reports whether the objects that the last agent saved now stand in for the lists of the API server.
// Call it after Restore.
func (s *Source) RestoreSnapshot(record string) bool {
	restored, err := s.pipeline.Load().RestoreSnapshot(s.stamp(record))
	if err != nil {
		s.cfg.Logger.Warn("The objects that the last agent knew cannot be used, so the start waits for the API server", "error", err)
	} else if restored {
		s.cfg.Logger.Warn("The API server is away; starting with the objects that the last agent knew")
	}
	return restored
}
