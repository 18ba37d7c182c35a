package cmd

import (
	"context"
	"fmt"
	"log/slog"
	"net"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/cli/ui"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

// clusterUI holds the flags of weir serve-ui, which only the chart runs.
type clusterUI struct {
	relay      string
	address    string
	tlsAddress string
	tlsDir     string
	allowFrom  string
	hosts      []string
}

func (a *app) serveClusterUI() *cobra.Command {
	var o clusterUI
	c := &cobra.Command{
		Use:    "serve-ui",
		Short:  "serve the web UI in a pod; see the chart value ui.enabled",
		Hidden: true,
		Args:   exactArgs(0),
		RunE: func(c *cobra.Command, _ []string) error {
			return o.serve(c.Context(), slog.New(slog.NewTextHandler(a.errOut, nil)))
		},
	}

	fl := c.Flags()
	fl.StringVar(&o.relay, "relay-socket", "/run/weir-relay/relay.sock", "`PATH` of the relay's unix socket")
	fl.StringVar(&o.address, "listen-address", ":8080", "`ADDRESS` for the pods of --allow-from, and for port-forwards")
	fl.StringVar(&o.allowFrom, "allow-from", "", "the `PODS` that may connect, each as NAMESPACE/KEY=VALUE, with further labels joined by +")
	fl.StringSliceVar(&o.hosts, "hosts", nil, "DNS `NAMES` under which the page is served")
	fl.StringVar(&o.tlsAddress, "listen-tls-address", ":8443", "`ADDRESS` for clients with a certificate; it needs --tls-dir")
	fl.StringVar(&o.tlsDir, "tls-dir", "", "`DIR` with ca.crt, tls.crt and tls.key for mutual TLS with clients")
	return c
}

func (o clusterUI) serve(ctx context.Context, log *slog.Logger) error {
	entries, err := k8s.ParseIngressPods(o.allowFrom)
	if err != nil {
		return fmt.Errorf("--allow-from has the form of %w", err)
	}
	kube, err := kubeclient.InPod()
	if err != nil {
		return fmt.Errorf("this command needs the service account of a pod; on your own machine, run weir ui --live (%w)", err)
	}

	plain, err := net.Listen("tcp", o.address)
	if err != nil {
		return fmt.Errorf("--listen-address: %w", err)
	}
	defer func() { _ = plain.Close() }()
	listeners := []net.Listener{plain}
	if o.tlsDir != "" {
		l, err := net.Listen("tcp", o.tlsAddress)
		if err != nil {
			return fmt.Errorf("--listen-tls-address: %w", err)
		}
		listeners = append(listeners, ui.RequireCertificate(l, o.tlsDir, log))
	}

	source := transport.NewClient(transport.Target{Address: "unix://" + o.relay})
	defer source.Close()
	page := &ui.Page{Source: source, Filters: parseFilters, SelectorKeys: kube.SelectorKeys}
	config := ui.Access{AllowFrom: entries, Pods: kube.SelectedPods, Hosts: o.hosts, Log: log}
	return ui.Serve(ctx, page.SharedHandler(), config, listeners...)
}
