package manifest

import (
	"errors"
	"fmt"
	"net/netip"
	"os"

	"github.com/weirnet/weir/pkg/policy/k8s"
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
	lineOf, err := k8s.DecodeFile(text, path, &file)
	if err != nil {
		return nil, err
	}
	wrong := func(field, problem string) error {
		return &k8s.FieldError{File: path, Line: lineOf(field), Path: field, Problem: problem}
	}
	var hosts []OutsideHost
	for i, h := range file.Hosts {
		if h.Name == "" || len(h.Addresses) == 0 {
			return nil, wrong(fmt.Sprintf("hosts[%d]", i), "is incomplete; a host needs a name and addresses")
		}
		host := OutsideHost{Name: h.Name, Addrs: h.Addresses}
		for j, p := range h.Ports {
			proto, err := types.ParseProto(p.Protocol)
			if err != nil {
				return nil, wrong(fmt.Sprintf("hosts[%d].ports[%d].protocol", i, j), fmt.Sprintf("%q is not known; give TCP, UDP or SCTP", p.Protocol))
			}
			host.Ports = append(host.Ports, workload.NamedPort{Proto: proto, Port: p.Port})
		}
		hosts = append(hosts, host)
	}
	return hosts, nil
}
