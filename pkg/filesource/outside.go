package filesource

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"

	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

// outside is the format of lab/outside.yaml.
type outside struct {
	Hosts []struct {
		Name      string       `json:"name"`
		Addresses []netip.Addr `json:"addresses"`
		Ports     []struct {
			Port     uint16 `json:"port"`
			Protocol string `json:"protocol"`
		} `json:"ports"`
	} `json:"hosts"`
}

// OutsideHost is a host outside the cluster to which a user has given a name.
type OutsideHost struct {
	Name  string
	Addrs []netip.Addr
	Ports []workload.NamedPort
}

// Outside reads a file of outside hosts; a missing file means that there are none.
func Outside(path string) ([]OutsideHost, error) {
	text, err := ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var file outside
	if err := yaml.UnmarshalStrict(text, &file); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	var hosts []OutsideHost
	for _, h := range file.Hosts {
		if h.Name == "" || len(h.Addresses) == 0 {
			return nil, fmt.Errorf("%s: a host needs a name and addresses", path)
		}
		host := OutsideHost{Name: h.Name, Addrs: h.Addresses}
		for _, p := range h.Ports {
			proto, err := types.ParseProto(p.Protocol)
			if err != nil {
				return nil, fmt.Errorf("%s: host %s: %w", path, h.Name, err)
			}
			host.Ports = append(host.Ports, workload.NamedPort{Proto: proto, Port: p.Port})
		}
		hosts = append(hosts, host)
	}
	return hosts, nil
}

// OutsideAddrs returns the addresses of a host in lab/outside.yaml of the folders; none if
// no host has the name. No policy depends on these files, so they are read at each call.
func (s *Source) OutsideAddrs(name string) ([]netip.Addr, error) {
	for _, dir := range s.cfg.Dirs {
		hosts, err := Outside(filepath.Join(dir, "lab", labMark))
		if err != nil {
			return nil, err
		}
		for _, h := range hosts {
			if h.Name == name {
				return h.Addrs, nil
			}
		}
	}
	return nil, nil
}
