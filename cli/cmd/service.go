package cmd

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/api/v1/gen"
)

func (a *app) service() *cobra.Command {
	list := &cobra.Command{Use: "list", Short: "list the Services with their frontends", Args: exactArgs(0),
		Long: "Each line is one port on one address. BACKENDS gives the number of backends that get new connections, " +
			"and the number of all backends. The host ports of a pod are listed as NAMESPACE/pod:NAME.",
		RunE: func(c *cobra.Command, _ []string) error {
			services, err := a.agent().Services(c.Context())
			if err != nil {
				return err
			}
			return a.show(services, func() error { return a.printServices(services) })
		}}
	get := &cobra.Command{Use: "get NAMESPACE/NAME", Short: "show the backends of a Service, and why some are not used", Args: exactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			namespace, name, _ := strings.Cut(args[0], "/")
			if namespace == "" || name == "" {
				return usageError{fmt.Sprintf("%q names no Service; write NAMESPACE/NAME", args[0])}
			}
			s, err := a.agent().Service(c.Context(), namespace, name)
			if err != nil {
				return err
			}
			return a.show(s, func() error { return a.printService(s) })
		}}
	return group("service", "show the Services that this node balances", list, get)
}

func (a *app) printServices(services []gen.Service) error {
	var lines [][]string
	for _, s := range services {
		name, note := s.Namespace+"/"+s.Name, s.Note
		if note == "" && len(s.Problems) > 0 {
			note = s.Problems[0]
		}
		if len(s.Frontends) == 0 {
			lines = append(lines, []string{name, "-", "-", "-", or(note)})
		}
		for _, f := range s.Frontends {
			backends := fmt.Sprintf("%d/%d", inUse(f.Backends), len(f.Backends))
			if f.OutsideBackends != nil {
				backends += fmt.Sprintf(" (from outside %d)", inUse(f.OutsideBackends))
			}
			lines = append(lines, []string{name, or(f.Name), frontendText(f), backends, or(note)})
		}
	}
	return a.rows("SERVICE PORT FRONTEND BACKENDS NOTE", lines)
}

func inUse(backends []gen.ServiceBackend) (used int) {
	for _, b := range backends {
		if b.Unused == "" {
			used++
		}
	}
	return used
}

func frontendText(f gen.ServiceFrontend) string {
	if f.Kind == "" || f.Kind == "ClusterIP" {
		return f.Address + "/" + f.Proto
	}
	return f.Address + "/" + f.Proto + " " + f.Kind
}

func (a *app) printService(s gen.Service) error {
	fmt.Fprintf(a.out, "Service %s/%s\n", s.Namespace, s.Name)
	if s.AffinitySeconds > 0 {
		fmt.Fprintf(a.out, "affinity: a client keeps its backend for %d seconds\n", s.AffinitySeconds)
	}
	if len(s.SourceRanges) > 0 {
		fmt.Fprintln(a.out, "outside clients: only from", strings.Join(s.SourceRanges, ", "))
	}
	if s.Forwarding != "" {
		fmt.Fprintln(a.out, "forwarding:", s.Forwarding)
	}
	if s.Note != "" {
		fmt.Fprintln(a.out, "not balanced:", s.Note)
	}
	for _, an := range s.Announcements {
		if an.Withheld == "" {
			fmt.Fprintln(a.out, "announced:", an.Address)
		} else {
			fmt.Fprintf(a.out, "not announced: %s, because %s\n", an.Address, an.Withheld)
		}
	}
	for _, an := range s.Speaker {
		fmt.Fprintln(a.out, speakerLine(an))
	}
	for _, p := range s.Problems {
		fmt.Fprintln(a.out, "problem:", p)
	}
	for _, n := range s.Notices {
		fmt.Fprintln(a.out, "notice:", n)
	}
	var lines [][]string
	for _, f := range s.Frontends {
		frontend := frontendText(f)
		if len(f.Backends) == 0 {
			lines = append(lines, []string{frontend, "-", "-", "no running pod or EndpointSlice gives a backend of this family"})
		}
		for i, b := range f.Backends {
			state := cmp.Or(b.Unused, "in use")
			if i < len(f.OutsideBackends) && f.OutsideBackends[i].Unused != b.Unused {
				state += "; from outside: " + cmp.Or(f.OutsideBackends[i].Unused, "in use")
			}
			lines = append(lines, []string{frontend, b.Address, or(b.Pod), state})
		}
	}
	if len(lines) == 0 {
		return nil
	}
	return a.rows("FRONTEND BACKEND POD STATE", lines)
}
