package cmd

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/weirnet/weir/cli/internal/kubeclient"
	"github.com/weirnet/weir/cli/internal/livecluster"
	"github.com/weirnet/weir/internal/service/ingresspods"
)

// ingressPodsFlag is the value of --ingress-pods. A repeated flag adds entries.
type ingressPodsFlag string

func (f *ingressPodsFlag) String() string { return string(*f) }
func (f *ingressPodsFlag) Type() string   { return "strings" }

func (f *ingressPodsFlag) Set(text string) error {
	_, err := ingresspods.Parse(text)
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
