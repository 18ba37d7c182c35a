package cmd

import (
	"bytes"
	"context"
	"fmt"
	"strings"

	"github.com/weirnet/weir/cli/internal/kubeclient"
	"github.com/weirnet/weir/cli/internal/livecluster"
	"github.com/weirnet/weir/internal/service/ingresspods"
	"github.com/weirnet/weir/pkg/source"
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

// ingressPodsWarning words a failure of ingressPods. That is worth a warning only if a policy of the cluster has the entity.
func ingressPodsWarning(o livecluster.Objects, err error) []source.Problem {
	if err == nil || kubeclient.IsNotInstalled(err) || !bytes.Contains(o.Text, []byte("- ingress\n")) {
		return nil
	}
	text := fmt.Sprintf("not read: the agents' ingress-pods (%v); give --ingress-pods", err)
	return []source.Problem{{File: o.Name, Warning: true, Text: text}}
}

// ingressPods returns the setting of the installed agents.
func (l *liveCluster) ingressPods(ctx context.Context) (string, error) {
	settings, err := l.agentSettings(ctx)
	return strings.Join(settings.IngressPods, ","), err
}
