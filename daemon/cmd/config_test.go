package cmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func write(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "weir.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestFlagsWinOverEnvironmentWinsOverFile(t *testing.T) {
	file := write(t, "mtu: 1400\ncluster-name: from-file\nnode-name: n1\nlabels: [a, b]\nlease-expiry: 3m\n")
	c, err := Load([]string{"--config", file, "--mtu", "1450"}, []string{"WEIR_MTU=1300", "WEIR_CLUSTER_NAME=from-env", "HOME=/root"})
	if err != nil {
		t.Fatal(err)
	}
	if c.MTU != 1450 || c.ClusterName != "from-env" || c.NodeName != "n1" || len(c.LabelFilter) != 2 || c.LeaseExpiry.Minutes() != 3 {
		t.Fatalf("%+v", c)
	}
	if c.StateDir != "/var/run/weir/state" || c.SocketPath != "/var/run/weir/weir.sock" {
		t.Fatalf("paths do not follow run-dir: %s %s", c.StateDir, c.SocketPath)
	}
	if c.pool.gw4.String() != "10.244.0.1" || c.pool.v6.IsValid() {
		t.Fatalf("pools: %+v", c.pool)
	}
}

func TestBothNamesOfParallelRegenerationsAreOneSetting(t *testing.T) {
	const long, short = "endpoint-max-regenerations-in-parallel", "regenerations-in-parallel"
	for _, names := range [][2]string{{long, short}, {short, long}} {
		file := write(t, names[0]+": 7\n")
		for want, args := range map[int][]string{7: nil, 9: {"--" + names[1] + "=9"}} {
			if c, err := Load(append(args, "--config", file), nil); err != nil || c.Parallel != want {
				t.Errorf("%s in the file, flags %v: want %d; got %+v, %v", names[0], args, want, c, err)
			}
		}
	}
}

func TestBadSettingsAreRefusedByName(t *testing.T) {
	for _, tt := range []struct{ name, file, args, env, want string }{
		{"an unknown key names the nearest", "cluster-nam: x\n", "", "", `setting "cluster-nam" is not known; the most similar one is "cluster-name"`},
		{"an unknown variable names the nearest", "", "", "WEIR_MTUU=3", `the most similar one is "mtu"`},
		{"a number that is none", "mtu: lots\n", "", "", "mtu"},
		{"a key twice", "mtu: 1500\nmtu: 1400\n", "", "", "mtu"},
		{"a map where a value belongs", "mtu:\n  a: b\n", "", "", "is a map"},
		{"a relative directory", "", "--run-dir=run", "", "run-dir"},
		{"a pool with host bits", "", "--ipv4-pool=10.0.0.1/24", "", "write 10.0.0.0/24"},
		{"a pool of the other family", "", "--ipv6-pool=10.0.0.0/24", "", "ipv6-pool"},
		{"a gateway outside the pool", "", "--ipv4-gateway=10.9.9.9", "", "ipv4-gateway"},
		{"a gateway without a pool", "", "--ipv6-gateway=fd00::1", "", "without ipv6-pool"},
		{"no pool at all", "", "--ipv4-pool=", "", "both empty"},
		{"an unknown mode", "", "--policy-enforcement=sometimes", "", "policy-enforcement"},
		{"another tunnel", "", "--routing=geneve", "", "give auto, native, vxlan or off"},
		{"nobody to agree with", "", "--routing=auto", "", "give kubeconfig or in-cluster too"},
		{"an unknown underlay", "routing: vxlan", "--tunnel-underlay=both", "", "give ipv4 or ipv6"},
		{"another engine for masquerading", "", "--masquerade=bpf", "", "give nftables or off"},
		{"an address where a prefix belongs", "", "--non-masquerade-cidrs=10.0.0.1", "", "is not a prefix"},
		{"a router without a namespace", "", "--router-pods=gateway=10.8.0.0/24", "", "write NAMESPACE/POD=PREFIX"},
		{"an MTU too small for IPv6", "", "--mtu=1279 --ipv6-pool=fd00::/112", "", "1280"},
		{"a ring that is no power of two", "", "--event-buffer=5000", "", "event-buffer"},
		{"no history of events", "", "--flow-buffer=0", "", "flow-buffer"},
		{"more days than a row holds", "", "--history-days=65", "", "history-days"},
		{"a collector without a path", "", "--history-otlp-url=http://192.0.2.1:4318", "", "/v1/logs"},
		{"a password in a setting", "", "--history-otlp-url=http://a:b@192.0.2.1/v1/logs", "", "no password"},
		{"policies checked all the time", "", "--policy-check=0s", "", "policy-check"},
		{"policies larger than a map", "", "--policy-entries=1048577", "", "policy-entries: 1048577 is more than the 1048576"},
		{"a stray argument", "", "start", "", `"start" is not expected`},
		{"a socket path that is too long", "", "--socket-path=/" + strings.Repeat("x", 120), "", "107"},
		{"metrics at a port of nowhere", "", "--prometheus-serve-addr=:9962", "", "prometheus-serve-addr"},
		{"metrics at no port", "", "--prometheus-serve-addr=0", "", "prometheus-serve-addr"},
		{"announcements in the main table", "", "--announce-table=254", "", "announce-table: 254 is reserved"},
		{"announcements in the table of pods", "route-table: 9", "--announce-table=9", "", "is the route-table"},
		{"announcements in the table of the tunnel", "announce-table: 87", "", "", "is the tunnel-route-table"},
		{"a table that would wrap around to main", "", "--announce-table=4294967550", "", "is not a table"},
		{"a log level", "", "--log-level=loud", "", "log-level"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			args := strings.Fields(tt.args)
			if tt.file != "" {
				args = append(args, "--config", write(t, tt.file))
			}
			_, err := Load(args, []string{tt.env})
			if err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Fatalf("got %v, want %q", err, tt.want)
			}
		})
	}
}
