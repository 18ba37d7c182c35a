package target

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

// Prefixes of the names of Services and Ingresses.
const (
	ServicePrefix = "svc:"
	IngressPrefix = "ing:"
)

// cutKind splits a name into ServicePrefix or IngressPrefix and the rest. The kind is empty
// for other names.
func cutKind(name string) (kind, rest string) {
	word, rest, found := strings.Cut(name, ":")
	switch word = strings.ToLower(word); {
	case found && (word == "svc" || word == "service"):
		return ServicePrefix, rest
	case found && (word == "ing" || word == "ingress"):
		return IngressPrefix, rest
	}
	return "", name
}

// HasBackends reports whether a name is that of a Service or an Ingress: it begins with
// "svc:", "service:", "ing:" or "ingress:".
func HasBackends(name string) bool {
	kind, _ := cutKind(name)
	return kind != ""
}

// InCluster returns the name of something in a peer: NAME@CLUSTER. An empty cluster means the own one.
func InCluster(name, cluster string) string {
	if name == "" || cluster == "" {
		return name
	}
	return name + "@" + cluster
}

// CutCluster is the reverse of InCluster.
func CutCluster(full string) (name, cluster string) {
	name, cluster, _ = strings.Cut(full, "@")
	return name, cluster
}

// WorkloadKind returns the kind of workload that a word of kubectl means, such as Deployment for deploy; empty: none.
func WorkloadKind(word string) string {
	word = strings.ToLower(word)
	for short, kind := range map[string]string{"deploy": "Deployment", "sts": "StatefulSet", "ds": "DaemonSet", "rs": "ReplicaSet", "job": "Job", "cj": "CronJob"} {
		if word == short || word == strings.ToLower(kind) {
			return kind
		}
	}
	return ""
}

// Port is a destination port as people write it.
type Port struct {
	Name   string // of a port of the destination; empty: Number counts
	Number uint16
	Proto  types.Proto
}

// ParsePort reads "80", "http", "53/UDP", "dns/UDP" or "ICMP".
func ParsePort(s string) (Port, error) {
	word, protocol, given := strings.Cut(s, "/")
	p := Port{Proto: types.ProtoTCP}
	if !given && (strings.EqualFold(word, "icmp") || strings.EqualFold(word, "icmpv6")) {
		p.Proto = types.ProtoICMP // the family of the addresses says which
		return p, nil
	}
	if given {
		var err error
		if p.Proto, err = types.ParseProto(protocol); err != nil || !p.Proto.HasPorts() {
			return p, fmt.Errorf("port %q: %q is not TCP, UDP or SCTP; give PORT/PROTOCOL, as in 53/UDP", s, protocol)
		}
	}
	if strings.Trim(word, "0123456789") != "" {
		p.Name = word
		return p, nil
	}
	n, err := strconv.ParseUint(word, 10, 16)
	if err != nil || n == 0 {
		return p, fmt.Errorf("port %q is out of range; give 1 to 65535 or the name of a port", s)
	}
	p.Number = uint16(n)
	return p, nil
}

// String prints the port as ParsePort reads it.
func (p Port) String() string {
	switch {
	case !p.Proto.HasPorts():
		return p.Proto.String()
	case p.Name != "":
		return p.Name + "/" + p.Proto.String()
	}
	return fmt.Sprintf("%d/%s", p.Number, p.Proto)
}

// Some lists up to ten names, for a message.
func Some(names []string) string { return spell.FirstFew(names, 10) }
