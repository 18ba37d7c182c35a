package ui

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/weirnet/weir/api/hubble/flow"
	"github.com/weirnet/weir/pkg/labels"
)

// The page's namespaces for the ends that have none.
const (
	nodes       = "(nodes)"
	outside     = "(outside)"
	unknownPods = "(unknown pods)"
)

// peerPrefix begins the page's namespace for all pods of a peer: "(cluster west)".
const peerPrefix = "(cluster "

// since returns the beginning of the time that the menu has chosen; nil: the whole history.
func since(text string) (*timestamppb.Timestamp, error) {
	if text == "" {
		return nil, nil
	}
	age, err := time.ParseDuration(text)
	if err != nil || age <= 0 {
		return nil, fmt.Errorf("%q is not an age such as 5m; choose a time in the menu", text)
	}
	return timestamppb.New(time.Now().Add(-age)), nil
}

// menuFilters selects the namespace and the verdict of a request. They are filters of the
// Observer API, so that a flow must pass them as well as the typed filter.
func menuFilters(r *http.Request) []*flowpb.FlowFilter {
	verdicts := map[string][]flowpb.Verdict{
		"allowed": {flowpb.Verdict_FORWARDED, flowpb.Verdict_REDIRECTED},
		"denied":  {flowpb.Verdict_DROPPED},
		"audit":   {flowpb.Verdict_AUDIT},
	}[r.FormValue("verdict")]

	const key = "k8s:io.kubernetes.pod.namespace"
	var selector []string
	namespace := r.FormValue("namespace")
	peer, isPeer := strings.CutPrefix(namespace, peerPrefix)
	switch {
	case namespace == "":
	case isPeer:
		selector = []string{"k8s:" + labels.KeyCluster + "=" + strings.TrimSuffix(peer, ")")}
	case namespace == outside:
		selector = []string{"!" + key + ",!reserved:host,!reserved:remote-node,!reserved:kube-apiserver"}
	case namespace == unknownPods:
		selector = []string{"!" + key + ",!reserved:host,!reserved:remote-node,!reserved:world,!reserved:world-ipv4,!reserved:world-ipv6"}
	case namespace == nodes:
		selector = []string{"reserved:host", "reserved:remote-node", "reserved:kube-apiserver"}
	default:
		selector = []string{key + "=" + namespace}
	}

	return []*flowpb.FlowFilter{{Verdict: verdicts, SourceLabel: selector}, {Verdict: verdicts, DestinationLabel: selector}}
}
