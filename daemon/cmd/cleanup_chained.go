package cmd

import (
	"context"
	"fmt"
	"io"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/chained/adopt"
	"github.com/weirnet/weir/pkg/chained/connections"
)

// leaveChain takes Weir out of another plugin's configuration and links. It also does so without the
// setting chained, because programs that lose their pins would cut their pods off.
func (c *Config) leaveChain(out io.Writer) error {
	if c.CNIConfDir != "" {
		if err := c.newInstaller().Uninstall(context.Background()); err != nil {
			return err
		}
	}

	links, err := adopt.ForeignLinks()
	if err != nil || (len(links) == 0 && !c.chained.On) {
		return err
	}

	node := connections.Uninstaller{Root: bpf.Root{Path: c.BPFRoot}, Sizes: c.mapSizes(), Proxy: c.proxyProcess(), Out: out}
	for _, l := range links {
		node.Links = append(node.Links, l.Index)
	}
	return node.Detach(context.Background())
}

// listChain describes what leaveChain would remove.
func (c *Config) listChain() (things []string, err error) {
	if c.CNIConfDir != "" {
		if things, err = c.newInstaller().Installed(context.Background()); err != nil {
			return nil, err
		}
	}
	links, err := adopt.ForeignLinks()
	for _, l := range links {
		things = append(things, fmt.Sprintf("programs on link %s (%d), which stays", l.Name, l.Index))
	}
	return things, err
}
