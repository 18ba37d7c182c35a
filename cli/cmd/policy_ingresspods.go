package cmd

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/cli/livecluster"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

// ingressPodsFlag is the value of --ingress-pods. A repeated flag adds entries.
type ingressPodsFlag string

func (f *ingressPodsFlag) String() string { return string(*f) }
func (f *ingressPodsFlag) Type() string   { return "strings" }

func (f *ingressPodsFlag) Set(text string) error {
	_, err := k8s.ParseIngressPods(text)
	*f = ingressPodsFlag(strings.Trim(string(*f)+","+text, ","))
	return err
}

// ingressPodsWarning words a failure of agentSettings. That is worth a warning only if a policy of the cluster has the entity.
func ingressPodsWarning(o livecluster.Objects, err error) []string {
	if err == nil || kubeclient.IsNotInstalled(err) || !bytes.Contains(o.Text, []byte("- ingress\n")) {
		return nil
	}
	return []string{fmt.Sprintf("not read: the agents' ingress-pods (%v); give --ingress-pods", err)}
}
