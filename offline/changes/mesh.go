package changes

import (
	"slices"

	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
)

// checkMeshObject names the change of an object that joins clusters, as far as verdicts do not show it.
// It reports false for any other object.
func (c *leftOutCheck) checkMeshObject(h objectChange, old, now unjudged) bool {
	d := h.Document

	what := ""
	switch {
	case old.Refused || now.Refused:
		return false
	case meshapi.IsPeer(d):
		what = h.verb + ", and no verdict shows which nodes and pods it imports"
	case meshapi.IsExport(d):
		what = h.verb + ", and the backends of clusterset.local are not judged"
	case meshapi.IsService(d):
		c.checkSharing(old, now)
		return true
	default:
		return false
	}

	if h.verb != hasChanged || len(h.changed) > 0 {
		c.reportUnlessSkipped(h.unjudged, what)
	}
	return true
}

// checkSharing takes a global Service. Its backends in the peers that were given are compared like any others.
func (c *leftOutCheck) checkSharing(old, now unjudged) {
	wasGlobal, wasShared := meshapi.SharingOf(old.Document)
	isGlobal, isShared := meshapi.SharingOf(now.Document)
	if c.now.WholeMesh || (wasGlobal == isGlobal && wasShared == isShared) {
		return
	}

	at := now
	if !now.exists() {
		at = old
	}
	c.report(repo.NotJudged, at, "changes how it is shared with other clusters; to judge that, give each of them with --peer")
}

func (c *leftOutCheck) reportUnlessSkipped(u unjudged, what string) {
	if slices.Contains(c.skipKinds, u.Document.Kind) {
		c.report(repo.Noted, u, what)
		return
	}
	c.report(repo.NotJudged, u, what+"; to accept that, give --skip-kind "+u.Document.Kind)
}
