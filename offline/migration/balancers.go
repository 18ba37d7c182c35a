package migration

import (
	"cmp"
	"encoding/json"

	yaml12 "go.yaml.in/yaml/v3"

	"github.com/weirnet/weir/offline/lint"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/service/lbconfig"
)

func (c *checker) checkBalancerKind(o object, kind lbconfig.Kind) {
	spec, err := parseSpec(o, kind)
	c.addParsed(o, err)
	c.setValue("loadBalancer.enabled", true)

	const dormant = "Cilium has this function turned off, but Weir would obey the object; delete it unless you want that"
	switch spec := spec.(type) {
	case *lbconfig.Pool:
		c.pools = append(c.pools, spec)
	case *lbconfig.L2Policy:
		if c.Source != "" && !c.isOn("enable-l2-announcements", "l2announcements.enabled") {
			c.add(Step, o.String(), dormant)
		}
	case *lbconfig.BGPCluster:
		if c.Source != "" && !c.isOn("enable-bgp-control-plane", "bgpControlPlane.enabled") {
			c.add(Step, o.String(), dormant)
		}
		for _, instance := range spec.Instances {
			if instance.LocalPort != 0 {
				c.add(Step, o.String(), "the speaker does not listen on localPort; make sure that the router accepts connections from the nodes")
			}
		}
	case *lbconfig.PeerConfig:
		// Cilium waits as long, so nothing is lost. A cluster shows the value that the CRD has filled in.
		if timers := field(o.fields, "spec", "timers"); timers != nil && cmp.Or(textAt(timers, "connectRetryTimeSeconds"), "120") == "120" {
			c.add(Works, o.String(), "with any timers, Cilium's CRD sets connectRetryTimeSeconds to 120, "+
				"so routes can take two minutes to return after a router's restart; set it to 5")
		}
		if spec.AuthSecretRef == "" {
			return
		}
		c.bgpSecrets = append(c.bgpSecrets, spec.AuthSecretRef)
		namespace := c.setting("bgp-secrets-namespace", "bgpControlPlane.secretsNamespace.name")
		if namespace != "" && namespace != "kube-system" {
			c.add(Step, o.String(), "its Secret is in the namespace %s; copy it to Weir's namespace", namespace)
		}
	}
}

// parseSpec accepts both readings of an unquoted No, which is a boolean for kubectl and a string for kustomize.
// An object of a running cluster has passed its schema, so it was read in the way that fits.
func parseSpec(o object, kind lbconfig.Kind) (lbconfig.Spec, error) {
	text, _ := json.Marshal(o.fields["spec"]) // it was JSON
	spec, err := kind.Parse(text)
	if err == nil {
		return spec, nil
	}

	var other struct{ Spec map[string]any }
	source, _ := o.Text() // it has worked before
	if yaml12.Unmarshal(source, &other) != nil {
		return nil, err
	}
	text, failed := json.Marshal(other.Spec)
	if failed != nil {
		return nil, err
	}
	return kind.Parse(text)
}

// checkSpeakerPort finds the host policies that cut the speakers' gossip. Cilium's L2 uses leases instead.
func (c *checker) checkSpeakerPort() {
	usesL2 := c.has("CiliumL2AnnouncementPolicy") || c.isOn("enable-l2-announcements", "l2announcements.enabled")
	if !usesL2 || c.Values["hostPolicy"] == nil {
		return
	}

	for _, f := range lint.Run(c.hostPolicies, lint.World{Speakers: true}, k8s.Options{}) {
		if f.Code.Name == "locks-out-speakers" {
			c.add(Step, f.Resource.String(), "%s; %s", f.Reason, f.Fix)
		}
	}
}
