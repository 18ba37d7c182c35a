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
		Long: "Prints a line for each port on each cluster IP. BACKENDS gives the number of backends that get new connections, and the\n" +
			"number of all backends.",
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
			used := 0
			for _, b := range f.Backends {
				if b.Unused == "" {
					used++
				}
			}
			lines = append(lines, []string{name, or(f.Name), f.Address + "/" + f.Proto, fmt.Sprintf("%d/%d", used, len(f.Backends)), or(note)})
		}
	}
	return a.rows("SERVICE PORT FRONTEND BACKENDS NOTE", lines)
}

func (a *app) printService(s gen.Service) error {
	fmt.Fprintf(a.out, "Service %s/%s\n", s.Namespace, s.Name)
	if s.AffinitySeconds > 0 {
		fmt.Fprintf(a.out, "affinity: a client keeps its backend for %d seconds\n", s.AffinitySeconds)
	}
	if s.Note != "" {
		fmt.Fprintln(a.out, "not balanced:", s.Note)
	}
	for _, p := range s.Problems {
		fmt.Fprintln(a.out, "problem:", p)
	}
	var lines [][]string
	for _, f := range s.Frontends {
		frontend := f.Address + "/" + f.Proto
		if len(f.Backends) == 0 {
			lines = append(lines, []string{frontend, "-", "-", "no running pod or EndpointSlice gives a backend of this family"})
		}
		for _, b := range f.Backends {
			lines = append(lines, []string{frontend, b.Address, or(b.Pod), cmp.Or(b.Unused, "in use")})
		}
	}
	if len(lines) == 0 {
		return nil
	}
	return a.rows("FRONTEND BACKEND POD STATE", lines)
}
