package link

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/weirnet/weir/pkg/datapath/rtnl"
	"github.com/weirnet/weir/pkg/types"
)

const (
	markWord = "weir" // starts the alias of every host side of ours
	maxAlias = 255    // characters that the kernel keeps (IFALIASZ less one)
)

// Mark is the text in the alias of a host side. It says that the link belongs to Weir,
// and has the data to restore the endpoint without a record. All fields may be empty.
type Mark struct {
	Endpoint  uint16 // 0: no endpoint has it yet
	Container string
	Interface string // in the pod
	PodMAC    types.MAC
	// Enforcement is the endpoint's own mode: "default", "always", "never"; empty: that of the node.
	Enforcement string
	Standalone  bool   // the container is not a Kubernetes pod
	Network     string // of CNI
	UID         string // of the pod
	Namespace   string
	Pod         string
}

// String returns the alias. A field that does not fit, or contains a space, is left out;
// the first fields have priority.
func (m Mark) String() string {
	s := markWord
	add := func(key, value string) {
		if value != "" && !strings.ContainsAny(value, " \n\t\x00") && len(s)+len(key)+len(value)+2 <= maxAlias {
			s += " " + key + "=" + value
		}
	}
	if m.Endpoint != 0 {
		add("id", strconv.Itoa(int(m.Endpoint)))
	}
	add("c", m.Container)
	add("if", m.Interface)
	if !m.PodMAC.IsZero() {
		add("mac", m.PodMAC.String())
	}
	add("mode", m.Enforcement)
	if m.Standalone {
		add("pod-object", "none")
	}
	add("net", m.Network)
	add("uid", m.UID)
	if m.Namespace != "" && m.Pod != "" {
		add("pod", m.Namespace+"/"+m.Pod)
	}
	return s
}

// ParseMark reads an alias. It returns false if the alias has no mark of Weir. Unknown
// fields are ignored.
func ParseMark(alias string) (m Mark, ours bool) {
	words := strings.Fields(alias)
	if len(words) == 0 || words[0] != markWord {
		return Mark{}, false
	}
	for _, w := range words[1:] {
		key, value, _ := strings.Cut(w, "=")
		switch key {
		case "id":
			n, err := strconv.ParseUint(value, 10, 16)
			if err == nil {
				m.Endpoint = uint16(n)
			}
		case "c":
			m.Container = value
		case "if":
			m.Interface = value
		case "mac":
			if mac, err := types.ParseMAC(value); err == nil {
				m.PodMAC = mac
			}
		case "mode":
			m.Enforcement = value
		case "pod-object":
			m.Standalone = value == "none"
		case "net":
			m.Network = value
		case "uid":
			m.UID = value
		case "pod":
			m.Namespace, m.Pod, _ = strings.Cut(value, "/")
		}
	}
	return m, true
}

// Over fills in missing fields of a mark (network and pod) from a former mark of the same
// attachment.
func (m Mark) Over(former Mark) Mark {
	if former.Container != m.Container || former.Interface != m.Interface {
		return m
	}
	if m.Network == "" {
		m.Network = former.Network
	}
	if m.Pod == "" {
		m.UID, m.Namespace, m.Pod = former.UID, former.Namespace, former.Pod
	}
	return m
}

// SetMark writes the mark of a host side.
func SetMark(index int, m Mark) error {
	if err := rtnl.Handle().LinkSetAlias(byIndex(index), m.String()); err != nil {
		return fmt.Errorf("mark link %d: %w", index, found(err))
	}
	return nil
}
