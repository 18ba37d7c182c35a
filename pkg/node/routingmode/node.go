package routingmode

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"path/filepath"

	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/datapath/tunnel"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/util/atomicfile"
)

// The values of the setting routing that connect nodes.
const (
	Auto   = "auto"
	Native = "native"
	VXLAN  = "vxlan"
)

// File has a node's last Choice, below its data directory.
const File = k8s.Dir + "/routing.json"

// Choice is the mode of a node.
type Choice struct {
	Mode    string `json:"routing"`           // Native or VXLAN; empty: the node has none
	Guessed bool   `json:"guessed,omitempty"` // other nodes must not rely on it
}

type file struct {
	Version int `json:"version"`
	Choice
}

func isMode(text string) bool { return text == Native || text == VXLAN }

// Node says where agents leave traces of their mode.
type Node struct {
	DataDir string
	Table   route.Table
	Log     *slog.Logger
}

// Recall returns the mode of the node's last agent. The kernel wins over the file, because
// an agent of an older release may have run since that was written.
func (n Node) Recall() (Choice, error) {
	stored := n.load()
	device, err := tunnel.Find()
	if err != nil {
		return Choice{}, err
	}
	routes, _, err := n.Table.Direct()
	if err != nil {
		return Choice{}, err
	}
	pods, err := n.Table.List()
	if err != nil {
		return Choice{}, err
	}

	switch {
	case device != nil:
		return Choice{Mode: VXLAN}, nil
	case stored.Guessed: // the routes only repeat the guess
	case len(routes) > 0, stored.Mode == "" && len(pods) > 0:
		return Choice{Mode: Native}, nil
	}
	return stored, nil
}

func (n Node) load() (c Choice) {
	damage := atomicfile.LoadShared(filepath.Join(n.DataDir, File), func(text []byte) error {
		var f file
		if err := json.Unmarshal(text, &f); err != nil {
			return err
		}
		if !isMode(f.Mode) {
			return fmt.Errorf("%q is no routing mode", f.Mode)
		}
		c = f.Choice
		return nil
	})
	if damage != nil {
		n.Log.Warn("The stored routing mode is lost", "error", damage)
	}
	return c
}

// Remember stores a choice for the time after a reboot. A full disk must not stop the agent, so a failure is only logged.
func (n Node) Remember(c Choice) {
	if c == n.load() {
		return
	}

	path := filepath.Join(n.DataDir, File)
	text, _ := json.Marshal(file{1, c}) // all its values can be encoded
	err := atomicfile.DirSync(filepath.Dir(path), 0o700)
	if err == nil {
		err = atomicfile.WriteSync(path, text, 0o600)
	}
	if err != nil {
		n.Log.Warn("Cannot store the routing mode, so the node needs the API server for it after a reboot", "error", err)
	}
}
