package api

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/weirnet/weir/pkg/util/atomicfile"
)

// ConflistName is the file that the container runtime finds. Its presence makes
// the node ready, so it is written once the API is served and the agent is ready.
const ConflistName = "10-weir.conflist"

// Conflist is what the CNI plugin must know before it can ask the agent.
type Conflist struct {
	Dir       string        // the runtime's folder of network configurations, usually /etc/cni/net.d
	Socket    string        // of the API
	RunDir    string        // holds the delete queue
	LogFile   string        // of the plugin; empty: standard error only
	Pool      string        // address pool; empty: the agent's default
	MTU       int           // bytes; 0: the agent's
	RouteMTU  int           // of the default routes; 0: that of the link
	Wait      time.Duration // for an agent that is starting; 0: the plugin's default
	Portmap   bool          // chain the plugin portmap, which serves hostPorts
	ReadyBoot string        // id of the boot in which STATUS succeeds without an agent; empty: none
}

// Path is the file's path.
func (c Conflist) Path() string { return filepath.Join(c.Dir, ConflistName) }

// text is the content of the file. With newest, it offers CNI 1.1.
func (c Conflist) text(chained []json.RawMessage, newest bool) []byte {
	type plugin struct {
		Type         string          `json:"type"`
		Socket       string          `json:"socket,omitempty"`
		RunDir       string          `json:"runDir,omitempty"`
		LogFile      string          `json:"logFile,omitempty"`
		Pool         string          `json:"pool,omitempty"`
		MTU          int             `json:"mtu,omitempty"`
		RouteMTU     int             `json:"routeMtu,omitempty"`
		Wait         int             `json:"agentWaitSeconds,omitempty"`
		ReadyBoot    string          `json:"readyBoot,omitempty"`
		Capabilities map[string]bool `json:"capabilities"`
	}
	// A runtime older than CNI 1.1 reads cniVersion. A newer one takes the highest of
	// cniVersions that it knows (CNI spec 1.1, section 1).
	list := struct {
		CNIVersion  string   `json:"cniVersion"`
		CNIVersions []string `json:"cniVersions"`
		Name        string   `json:"name"`
		Plugins     []any    `json:"plugins"`
	}{"1.0.0", []string{"0.3.1", "0.4.0", "1.0.0"}, "weir", []any{plugin{
		Type: pluginType, Socket: c.Socket, RunDir: c.RunDir, LogFile: c.LogFile, Pool: c.Pool, MTU: c.MTU, RouteMTU: c.RouteMTU, Wait: int(c.Wait / time.Second),
		ReadyBoot: c.ReadyBoot, Capabilities: map[string]bool{"bandwidth": true, "ips": true, "mac": true},
	}}}
	if c.Portmap {
		list.Plugins = append(list.Plugins, json.RawMessage(portmapEntry))
	}
	for _, entry := range chained {
		list.Plugins = append(list.Plugins, entry)
	}
	if newest {
		list.CNIVersions = append(list.CNIVersions, "1.1.0")
	}
	text, _ := json.MarshalIndent(list, "", "  ") // the entries are valid JSON
	return append(text, '\n')
}

// Write puts the file in place, whole or not at all, and keeps the plugins that others have
// chained behind Weir's. A file that is up to date is not touched. If Weir's part needed a
// repair, was says what had happened to it: "removed" or "changed".
func (c Conflist) Write() (was string, err error) {
	have, err := os.ReadFile(c.Path())
	chained := c.chained(have)
	alone := !c.Portmap && len(chained) == 0 // the plugins of many distributions refuse CNI 1.1
	text := c.text(chained, alone)
	switch {
	case sameJSON(have, text):
		return "", nil
	case sameJSON(have, c.text(chained, !alone)): // the first chained plugin came, or the last one went
	case errors.Is(err, fs.ErrNotExist):
		was = "removed"
	default:
		was = "changed"
	}
	if err := os.MkdirAll(c.Dir, 0o755); err != nil {
		return "", fmt.Errorf("make the folder of CNI configurations: %w", err)
	}
	// The temporary name has another suffix than a configuration, so no runtime reads a
	// half-written file.
	if err := atomicfile.WriteSync(c.Path(), text, 0o600); err != nil {
		return "", fmt.Errorf("write the CNI configuration %s: %w", c.Path(), err)
	}
	return was, nil
}

// Remove deletes the file, if there is one, and restores the configurations of other plugins.
func (c Conflist) Remove() error {
	if err := os.Remove(c.Path()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove the CNI configuration: %w", err)
	}
	return c.restoreOthers()
}
