package cmd

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/policy/types"
	weirtypes "github.com/weirnet/weir/pkg/types"
)

const endpointIDHelp = "ID is the number that weir endpoint list shows, or pod-name:NAMESPACE/NAME, container-id:ID, ipv4:ADDRESS or ipv6:ADDRESS."

func (a *app) endpoint() *cobra.Command {
	var labels, states []string
	list := &cobra.Command{Use: "list", Short: "list the pods that this node's agent manages", Args: exactArgs(0),
		RunE: func(c *cobra.Command, _ []string) error {
			var wanted []gen.EndpointState
			for _, s := range states {
				wanted = append(wanted, gen.EndpointState(s))
			}
			return a.endpointList(c, labels, wanted)
		}}
	list.Example = "  weir endpoint list -l k8s:app=api\n  weir endpoint list --live   # all nodes (needs a cluster)"
	list.Flags().StringArrayVarP(&labels, "label", "l", nil, "only endpoints with this label, such as k8s:app=web")
	list.Flags().StringArrayVar(&states, "state", nil, "only endpoints in this state, such as ready")
	get := &cobra.Command{Use: "get ID", Short: "show one endpoint", Long: endpointIDHelp, Args: exactArgs(1), RunE: a.endpointGet,
		Example: "  weir endpoint get pod-name:shop/api"}
	log := &cobra.Command{Use: "log ID", Short: "show the status log of an endpoint", Long: endpointIDHelp, Args: exactArgs(1), RunE: a.endpointLog}
	timeline := &cobra.Command{Use: "timeline ID", Short: "show the steps of an endpoint's latest setup or update, with their times", Long: endpointIDHelp, Args: exactArgs(1), RunE: a.endpointTimeline}
	audit := a.endpointSwitch("audit", "let packets pass that an endpoint's policy denies, and report them",
		"In audit mode, a packet passes even if a rule denies it. weir monitor then prints an event of type audit that names the rule. "+
			"The mode stays on when the agent restarts, and weir status warns of it.",
		func(on *bool) gen.EndpointSettings { return gen.EndpointSettings{Audit: on} })
	audit.Example = "  weir endpoint audit pod-name:shop/api on\n  weir endpoint audit pod-name:shop/api off"
	quiet := a.endpointSwitch("quiet", "report no events for connections that an endpoint's policy allows",
		"Quiet mode is meant for pods with thousands of short connections. "+
			"The connections that the endpoint's rules allow cause no events of type verdict, "+
			"so weir policy suggest does not learn of them.\n\n"+
			"Drops are always reported, and so is the verdict at the other end of a connection. The mode stays on when the agent restarts.",
		func(on *bool) gen.EndpointSettings { return gen.EndpointSettings{Quiet: on} })
	enforcement := &cobra.Command{Use: "enforcement ID node|default|always|never", Short: "give an endpoint its own mode of policy enforcement", Args: exactArgs(2), RunE: a.endpointEnforcement,
		Long: endpointIDHelp + "\n\nThe modes are:\n\n" +
			"- default: the endpoint is isolated if a policy selects it\n" +
			"- always: the endpoint is isolated, even if no policy selects it\n" +
			"- never: everything is allowed; no rule applies\n" +
			"- node: the endpoint has the node's mode again (the agent's setting policy-enforcement)\n\n" +
			"Open connections are checked again. The mode stays when the agent restarts. " +
			"weir status warns if it allows more than the node's mode."}
	return group("endpoint", "show the pods that an agent manages (endpoints), and change their settings", list, get, log, timeline, audit, quiet, enforcement)
}

func (a *app) endpointList(c *cobra.Command, labels []string, wanted []gen.EndpointState) error {
	agent := a.agent()
	eps, err := agent.Endpoints(c.Context(), labels, wanted)
	if err != nil {
		return err
	}
	return a.show(eps, func() error {
		var lines [][]string
		for _, e := range eps {
			lines = append(lines, []string{
				fmt.Sprint(e.ID), podName(e), fmt.Sprint(e.Identity.ID), or(e.Addressing.Ipv4), or(e.Addressing.Ipv6), string(e.State),
				or(string(e.Policy.Enforcement)), switchWord(e.Policy.Audit), string(e.Policy.Ingress), string(e.Policy.Egress), fmt.Sprint(e.Policy.Revision), switchWord(e.Policy.Quiet), or(e.StateReason),
			})
		}
		return a.rows("ID POD IDENTITY IPV4 IPV6 STATE MODE AUDIT INGRESS EGRESS REVISION QUIET REASON", lines)
	})
}

// endpointSwitch is the command that turns a setting of an endpoint on or off.
func (a *app) endpointSwitch(name, short, long string, ask func(on *bool) gen.EndpointSettings) *cobra.Command {
	return &cobra.Command{Use: name + " ID on|off", Short: short, Long: endpointIDHelp + "\n\n" + long, Args: exactArgs(2),
		RunE: func(c *cobra.Command, args []string) error {
			on := args[1] == "on"
			if !on && args[1] != "off" {
				return usageError{fmt.Sprintf("%s mode %q is not known; give on or off", name, args[1])}
			}
			return a.endpointChange(c, args[0], ask(&on), name+" "+args[1])
		}}
}

func (a *app) endpointEnforcement(c *cobra.Command, args []string) error {
	mode, err := types.ParseEnforcement(args[1])
	if err != nil {
		return err
	}
	return a.endpointChange(c, args[0], gen.EndpointSettings{Enforcement: gen.EndpointEnforcement(mode.String())}, "enforcement "+mode.String())
}

// endpointChange changes settings of an endpoint, and prints them once they are in
// force.
func (a *app) endpointChange(c *cobra.Command, id string, s gen.EndpointSettings, what string) error {
	e, err := a.agent().ChangeEndpoint(c.Context(), id, s)
	if err != nil {
		return err
	}
	return a.show(e, func() error {
		_, err := fmt.Fprintf(a.out, "endpoint %d (%s): %s\n", e.ID, podName(e), what)
		return err
	})
}

func podName(e gen.Endpoint) string {
	if e.Pod.Name == "" {
		return e.ContainerID
	}
	return e.Pod.Namespace + "/" + e.Pod.Name
}

// switchWord says in a word whether a setting is on.
func switchWord(on bool) string {
	if on {
		return "on"
	}
	return "-"
}

// switchLine says what a setting does and how to end it; empty where it is off.
func switchLine(e gen.Endpoint, name string, on bool, does string) string {
	if !on {
		return ""
	}
	return fmt.Sprintf("on: %s; end it with: weir endpoint %s %d off", does, name, e.ID)
}

// bandwidthLine says the limits; empty where there are none.
func bandwidthLine(b gen.Bandwidth) string {
	if b.IngressRate == 0 && b.EgressRate == 0 {
		return ""
	}
	return fmt.Sprintf("ingress %s, egress %s", weirtypes.Limit{Rate: b.IngressRate}, weirtypes.Limit{Rate: b.EgressRate})
}

func portsLine(ports []gen.NamedPort) string {
	var out []string
	for _, p := range ports {
		out = append(out, fmt.Sprintf("%s %d/%s", p.Name, p.Port, p.Proto))
	}
	slices.Sort(out)
	return strings.Join(out, ", ")
}

func (a *app) endpointGet(c *cobra.Command, args []string) error {
	agent := a.agent()
	e, err := agent.Endpoint(c.Context(), args[0])
	if err != nil {
		return err
	}
	return a.show(e, func() error {
		for _, line := range [][2]string{
			{"id", fmt.Sprint(e.ID)}, {"pod", podName(e)}, {"state", string(e.State)}, {"reason", e.StateReason},
			{"identity", fmt.Sprint(e.Identity.ID)}, {"labels", strings.Join(e.Labels, "\n                ")},
			{"ipv4", e.Addressing.Ipv4}, {"ipv6", e.Addressing.Ipv6}, {"named ports", portsLine(e.NamedPorts)}, {"container", e.ContainerID}, {"netns", e.Netns},
			{"interface", fmt.Sprintf("%s (%d) to %s, %s", e.Interface.HostName, e.Interface.HostIndex, e.Interface.ContainerName, e.Interface.Mac)},
			{"policy", fmt.Sprintf("revision %d, %d entries in slot %d, ingress %s, egress %s", e.Policy.Revision, e.Policy.Entries, e.Policy.Slot, e.Policy.Ingress, e.Policy.Egress)},
			{"enforcement", string(e.Policy.Enforcement)},
			{"audit", switchLine(e, "audit", e.Policy.Audit, "packets that the policies deny pass, and are only reported")},
			{"quiet", switchLine(e, "quiet", e.Policy.Quiet, "connections that the policies allow are not reported")},
			{"degraded", e.Policy.DegradedReason}, {"bandwidth", bandwidthLine(e.Bandwidth)}, {"last station", e.LastStation},
		} {
			if line[1] != "" {
				fmt.Fprintf(a.out, "%-14s  %s\n", line[0], line[1])
			}
		}
		return nil
	})
}

func (a *app) endpointLog(c *cobra.Command, args []string) error {
	agent := a.agent()
	entries, err := agent.EndpointLog(c.Context(), args[0])
	if err != nil {
		return err
	}
	return a.show(entries, func() error {
		var lines [][]string
		for _, e := range entries {
			lines = append(lines, []string{e.Time.Format(time.RFC3339Nano), or(string(e.Code)), or(e.State), or(e.Station), e.Message})
		}
		return a.rows("TIME CODE STATE STATION MESSAGE", lines)
	})
}

func (a *app) endpointTimeline(c *cobra.Command, args []string) error {
	agent := a.agent()
	stations, err := agent.EndpointTimeline(c.Context(), args[0])
	if err != nil {
		return err
	}
	return a.show(stations, func() error {
		var lines [][]string
		for _, s := range stations {
			started, took := "-", "-"
			if !s.Started.IsZero() {
				started = s.Started.Format("15:04:05.000000")
				took = (time.Duration(s.DurationMicros) * time.Microsecond).String()
			}
			lines = append(lines, []string{s.Name, started, took, or(s.Error)})
		}
		return a.rows("STATION STARTED TOOK ERROR", lines)
	})
}
