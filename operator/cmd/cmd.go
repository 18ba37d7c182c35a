package cmd

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/klog/v2"

	"github.com/weirnet/weir/operator/certs"
	"github.com/weirnet/weir/operator/crds"
	"github.com/weirnet/weir/operator/status"
	"github.com/weirnet/weir/operator/webhook"
	"github.com/weirnet/weir/pkg/chained"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/version"
)

const (
	period  = 30 * time.Second // between two checks of the CRDs or of the certificate
	timeout = time.Minute      // of one such check, and of a request to the operator
)

type operator struct {
	kubeconfig, webhookAddr, healthAddr string
	metricsAddr, flowsSecret, ownerRole string
	metrics                             metrics
	crds, ownKinds, taints, elect       bool
	audit, enforce                      bool
	loadBalancer                        bool
	egressGateway                       bool
	speakerSecret                       string
	enforceNamespaces                   []string
	labelled                            chained.Labelled // only with audit
	historyDays                         int
	historyRole                         string
	gcAfter                             time.Duration
	certificates                        webhook.Certificates
	log                                 *slog.Logger
}

// New returns the command. It runs until its context ends, and logs to its error output.
func New() *cobra.Command {
	o := &operator{}
	c := &cobra.Command{
		Use: "weir-operator", Short: "install Weir's CRDs, check policies, give nodes their pod prefixes, and delete unused objects",
		Version: version.Long(), Args: cobra.NoArgs, SilenceUsage: true, SilenceErrors: true,
		RunE: func(c *cobra.Command, _ []string) error {
			o.log = slog.New(slog.NewTextHandler(c.ErrOrStderr(), nil))
			klog.SetSlogLogger(o.log) // client-go logs by klog; no goroutine may use it yet
			return o.run(c.Context())
		},
	}
	f := c.Flags()
	f.StringVar(&o.kubeconfig, "kubeconfig", "", "file with the API server's address and credentials; empty: use the pod's service account")
	f.BoolVar(&o.crds, "crds", true, "install and upgrade the CRDs")
	f.BoolVar(&o.ownKinds, "own-kinds", false, "look after the kinds of weir.net; agents with identity-store=crd or ipam=cluster-pool need it")
	f.BoolVar(&o.taints, "taints", false, "remove a Node's startup taint once its agent is ready; while chained agents enforce, also give that taint to new Nodes")
	f.BoolVar(&o.enforce, "enforce", false, "the agents have chained-mode enforce")
	f.BoolVar(&o.audit, "audit", false, "the agents have chained-mode audit; while no namespace is enforced, the webhook only warns, and other products' CRDs and policies are left alone")
	f.StringSliceVar(&o.enforceNamespaces, "enforce-namespaces", nil, "with --audit, the agents' chained-enforce-namespaces")
	f.BoolVar(&o.elect, "leader-elect", true, "run the controllers of --own-kinds, --taints and --load-balancer in only one replica at a time")
	f.StringVar(&o.ownerRole, "owner-role", "", "with --own-kinds or --taints, a ClusterRole whose deletion also deletes the Lease and all kinds of weir.net but WeirPool; empty: none")
	f.DurationVar(&o.gcAfter, "gc-after", 5*time.Minute, "how long a Node or Pod must have been gone before its objects are deleted; an unused identity stays 3 times as long, and its number 12 times more")
	f.StringVar(&o.webhookAddr, "webhook-addr", ":9443", "address of the webhook, whose path is /validate; empty: no webhook")
	f.StringVar(&o.certificates.Configuration, "webhook-configuration", "weir", "name of the webhook configurations whose caBundle is kept up to date")
	f.StringVar(&o.certificates.Secret, "webhook-secret", "weir-operator-webhook", "existing Secret in which the webhook's certificate is kept")
	f.StringVar(&o.certificates.Namespace, "namespace", "kube-system", "namespace of the Secrets, the Lease and the agents' pods")
	f.StringVar(&o.healthAddr, "health-addr", "127.0.0.1:9234", "address of /healthz and /readyz; empty: none")
	f.StringVar(&o.metricsAddr, "metrics-addr", "", "address of /metrics for Prometheus, usually :9963; empty: none")
	f.StringVar(&o.flowsSecret, "flows-secret", "", "existing Secret in which the certificate of agents and relay is kept; empty: none")
	f.BoolVar(&o.loadBalancer, "load-balancer", false, "give Services of type LoadBalancer their addresses from CiliumLoadBalancerIPPools, and check the objects for L2 and BGP")
	f.StringVar(&o.speakerSecret, "speaker-secret", "", "with --load-balancer, an existing Secret in which the speakers' key is kept; empty: none")
	f.BoolVar(&o.egressGateway, "egress-gateway", false, "install the CRD of CiliumEgressGatewayPolicy, and report refused ones by Events")
	f.IntVar(&o.historyDays, "history-days", 0, "give each agent a WeirHistory, and keep the history of departed nodes for this many days; agents with history-copy need it")
	f.StringVar(&o.historyRole, "history-owner-role", "", "with --history-days, a ClusterRole whose deletion also deletes all WeirHistories; empty: none")
	c.MarkFlagsMutuallyExclusive("audit", "enforce")
	c.CompletionOptions.DisableDefaultCmd = true
	c.AddCommand(newCerts(), newCollect(), newUninstall())
	return c
}

func (o *operator) connect() (*rest.Config, error) {
	config, err := rest.InClusterConfig()
	if o.kubeconfig != "" {
		config, err = clientcmd.BuildConfigFromFlags("", o.kubeconfig)
	}
	if err != nil {
		return nil, fmt.Errorf("find the API server: %w; check --kubeconfig", err)
	}
	config.Wrap(o.metrics.countRequests)
	config.Wrap(new(k8s.Pauses).Wrap)
	if err := k8s.ConfigureFailover(config, os.Getenv(k8s.ServersVariable)); err != nil {
		return nil, err
	}
	config.UserAgent, config.QPS, config.Burst = "weir-operator/"+version.String(), 50, 100
	return config, nil
}

func (o *operator) run(ctx context.Context) error {
	o.metrics = newMetrics(&o.certificates)
	if o.gcAfter < time.Second {
		return fmt.Errorf("--gc-after: %s is shorter than a second", o.gcAfter)
	}
	if o.historyDays < 0 || o.historyDays > history.MaxDays {
		return fmt.Errorf("--history-days: %d is out of range; give 1 to %d, or 0 for none", o.historyDays, history.MaxDays)
	}
	config, err := o.connect()
	if err != nil {
		return err
	}
	client, err := dynamic.NewForConfig(config)
	if err != nil {
		return err
	}
	o.log.Info("starting", "version", version.String())
	g, ctx := errgroup.WithContext(ctx)
	if o.audit {
		if err := o.followLabels(ctx, g, config); err != nil {
			return err
		}
	}
	g.Go(func() error { o.reportValidity(ctx, client); return nil })
	if o.egressGateway {
		g.Go(func() error { status.RunEgressGateway(ctx, client, o.log); return nil })
	}
	var triedCRDs atomic.Bool // a refusal must not keep the webhook out of its Service
	if o.crds {
		g.Go(o.keep(ctx, "CRDs", period, func(ctx context.Context) error {
			err := o.ensurePolicyCRDs(ctx, client)
			if o.loadBalancer {
				err = errors.Join(err, crds.EnsureLoadBalancer(ctx, client))
			}
			if o.egressGateway {
				err = errors.Join(err, crds.EnsureEgressGateway(ctx, client))
			}
			triedCRDs.CompareAndSwap(false, ctx.Err() == nil)
			return err
		}))
	}
	if o.crds && o.ownKinds {
		g.Go(o.keep(ctx, "own-CRDs", period, func(ctx context.Context) error { return crds.Ensure(ctx, client, v1alpha1.Group) }))
	}
	if o.ownKinds || o.taints || o.loadBalancer {
		g.Go(func() error { return o.control(ctx, config) })
	}
	if o.historyDays > 0 {
		g.Go(func() error { return o.keepHistories(ctx, config, client) })
	}
	if o.flowsSecret != "" {
		g.Go(o.keep(ctx, "flows-certificate", period, func(ctx context.Context) error {
			return certs.SyncSecret(ctx, client, o.certificates.Namespace, o.flowsSecret)
		}))
	}
	if o.webhookAddr != "" {
		o.certificates.Client = client
		mux := http.NewServeMux()
		mux.HandleFunc("POST /validate", o.review)
		if err := o.taintNewNodes(mux, config); err != nil {
			return err
		}
		g.Go(o.keep(ctx, "certificate", period, o.certificates.Sync))
		g.Go(o.serve(ctx, "--webhook-addr", &http.Server{Addr: o.webhookAddr, Handler: mux, TLSConfig: &tls.Config{GetCertificate: o.certificates.Get}}))
	}
	if o.healthAddr != "" {
		mux := http.NewServeMux()
		mux.HandleFunc("GET /healthz", func(http.ResponseWriter, *http.Request) {})
		mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
			if _, err := o.certificates.Get(nil); err != nil && o.webhookAddr != "" {
				http.Error(w, err.Error(), http.StatusServiceUnavailable)
			} else if o.crds && !triedCRDs.Load() {
				http.Error(w, "the CRDs of policies are still being installed", http.StatusServiceUnavailable)
			}
		})
		g.Go(o.serve(ctx, "--health-addr", &http.Server{Addr: o.healthAddr, Handler: mux}))
	}
	if o.metricsAddr != "" {
		serve := o.serve(ctx, "--metrics-addr", &http.Server{Addr: o.metricsAddr, Handler: o.metrics})
		g.Go(func() error { // a taken port must not stop the other parts
			wait.UntilWithContext(ctx, func(context.Context) {
				if err := serve(); err != nil {
					o.log.Warn("no metrics are served", "error", err, "retry", period)
				}
			}, period)
			return nil
		})
	}
	return g.Wait()
}

// keep returns a task that calls sync regularly. After failures its pauses grow from a second to a period.
func (o *operator) keep(ctx context.Context, part string, every time.Duration, sync func(context.Context) error) func() error {
	return func() error {
		for failures := 0; ; {
			call, cancel := context.WithTimeout(ctx, timeout)
			err := sync(call)
			cancel()
			pause := every
			if err != nil && ctx.Err() == nil {
				failures++
				pause = min(period, time.Duration(failures)*time.Second)
				o.log.Warn("not up to date", "part", part, "error", err, "retry", pause)
			} else if err == nil && failures > 0 {
				failures = 0
				o.log.Info("up to date", "part", part)
			}
			o.metrics.failures.WithLabelValues(part).Set(float64(failures))
			select {
			case <-ctx.Done():
				return nil
			case <-time.After(pause):
			}
		}
	}
}

// serve returns a task that runs a server until the context ends.
func (o *operator) serve(ctx context.Context, flag string, s *http.Server) func() error {
	s.ReadTimeout, s.WriteTimeout, s.ErrorLog = timeout, timeout, slog.NewLogLogger(o.log.Handler(), slog.LevelWarn)
	return func() error {
		failed := make(chan error, 1)
		go func() {
			if s.TLSConfig != nil {
				failed <- s.ListenAndServeTLS("", "")
			} else {
				failed <- s.ListenAndServe()
			}
		}()
		select {
		case err := <-failed:
			return fmt.Errorf("%w; give another %s", err, flag)
		case <-ctx.Done():
		}
		grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
		defer cancel()
		_ = s.Shutdown(grace) // Close ends the requests that take longer
		return s.Close()
	}
}
