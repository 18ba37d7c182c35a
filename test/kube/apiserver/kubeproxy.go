package apiserver

import (
	"os"
	"os/exec"
	"path/filepath"
)

// ProxyMode is a way in which kube-proxy writes its rules.
type ProxyMode string

// IPTables is the default of Kubernetes, so tests use it unless they are about another mode.
const (
	IPTables       ProxyMode = "iptables"
	IPTablesLegacy ProxyMode = "iptables-legacy"
	NFTables       ProxyMode = "nftables"
)

// KubeProxy returns the command for the kube-proxy of a node in the network namespace at the path netns.
func (s *Server) KubeProxy(netns, node string, mode ProxyMode, flags ...string) *exec.Cmd {
	cmd := exec.Command("nsenter", "--net="+netns, Program("kube-proxy"), "--kubeconfig="+s.Admin, "--hostname-override="+node,
		"--conntrack-max-per-core=0") // its default size of the conntrack table would hold for the whole machine
	if mode == IPTablesLegacy {
		mode = IPTables
		cmd.Env = s.legacyEnvironment()
	}

	cmd.Args = append(cmd.Args, "--proxy-mode="+string(mode))
	cmd.Args = append(cmd.Args, flags...)
	return cmd
}

// legacyEnvironment returns an environment in which the programs of iptables have the legacy back end.
func (s *Server) legacyEnvironment() []string {
	program, err := exec.LookPath("xtables-legacy-multi")
	must(s.t, err)

	dir := s.t.TempDir()
	for _, name := range []string{"iptables", "ip6tables"} {
		for _, suffix := range []string{"", "-save", "-restore"} {
			must(s.t, os.Symlink(program, filepath.Join(dir, name+suffix)))
		}
	}
	return append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"))
}
