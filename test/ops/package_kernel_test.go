package ops

import (
	"archive/zip"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/version"
	"github.com/weirnet/weir/test/box"
)

// TestThePackage follows the command blocks of docs/kubernetes.md and docs/node.md.
func TestThePackage(t *testing.T) {
	commit := box.LastRelease(t)
	former := box.FormerBinaries(t, commit) // before the network is gone: Go may need to fetch modules
	manual := t.TempDir()
	inTree(t, `go run ./test/docs/manual "$0"; install/tool.sh nfpm`, manual)
	testutils.Kernel(t, testutils.Tool("dpkg-deb"), testutils.Tool("systemctl"))
	m := boot(t)
	inTree(t, `export COMPRESSION=none
		install/package.sh "$0/build/weir.deb" bin "$2"
		mkdir "$0/former"; ln -s "$PWD"/bin/weir{,-proxy} "$1"/{real/weir-agent,weir-cni} "$0/former"
		VERSION=0.0.1 install/package.sh "$0/former.deb" "$0/former" "$2"`, m.dir, former, manual)
	const block = "(?s)```sh test=TestThePackage\n(.*?)```"
	blocks := append(fromPage(t, "docs/kubernetes.md", block), fromPage(t, "docs/node.md", block)...)
	require.Len(t, blocks, 6)
	install, upgrade, remove, purge, logs, dump := blocks[0], blocks[1], blocks[2], blocks[3], blocks[4], blocks[5]
	step := func(name string, f func(*testing.T)) {
		ok := t.Run(name, func(t *testing.T) { m.t = t; f(t) })
		if m.t = t; !ok {
			t.FailNow()
		}
	}
	m.write("bank.yaml", objects)
	m.write("http.yaml", httpPolicy)
	m.sh("echo no-triggers >/etc/dpkg/dpkg.cfg.d/test; sysctl -w net.ipv4.ip_forward=0") // man-db is slow
	clean := m.state()
	const agent = "systemctl show --value -p MainPID weir-agent"

	step("upgrade, back out, lost state and kill under traffic", func(t *testing.T) {
		m.sh("dpkg -i former.deb; cp bank.yaml /etc/weir/objects/; echo 'node-name: fortknox' >>/etc/weir/weir.yaml")
		require.Equal(t, clean, m.state(), "an installation starts nothing")
		m.sh("systemctl enable --now weir-agent")
		vault, check := m.traffic()
		m.sh(upgrade)
		require.Equal(t, "/usr/bin/weir-agent", m.sh("readlink /proc/$("+agent+")/exe"))
		m.sh(`systemctl stop weir-agent; weir-agent convert --to 3 --config /etc/weir/weir.yaml
			dpkg -i former.deb; systemctl start weir-agent; weir status --wait 2m`)
		m.sh(upgrade)
		for _, dir := range []string{"/run/weir/state", "/var/lib/weir"} {
			// The former value of ip_forward is lost with the state, so the agent must see it again.
			m.sh("systemctl stop weir-agent; rm -r " + dir + "; sysctl -w net.ipv4.ip_forward=0; systemctl start weir-agent")
			m.until("weir status | grep 'endpoints: 3, ready 3'")
		}
		m.sh("grep fortknox /etc/weir/weir.yaml; weir policy apply http.yaml")
		m.awaitProxy(vault)
		proxy, killed := m.sh("pgrep -x weir-proxy"), m.sh(agent)
		m.sh("kill -9 " + killed)
		m.until("test $(" + agent + ") != " + killed + "; systemctl is-active weir-agent; weir status")
		require.Equal(t, proxy, m.sh("pgrep -x weir-proxy"))
		check()
	})
	step("manual, completion and version", func(t *testing.T) {
		m.sh(`cd /usr/share; zgrep ipv4-pool man/man1/weir-agent.1.gz; zgrep redact man/man1/weir-sysdump.1.gz
			for f in zsh/vendor-completions/_weir fish/vendor_completions.d/weir.fish; do grep __complete $f; done
			. bash-completion/completions/weir; complete -p weir; weir __complete policy li | grep ^lint`)
		for _, program := range []string{"weir", "weir-agent"} {
			assert.Regexp(t, `^`+program+` version `+version.Release+`\ncommit .+\ndate .+\nkernel `+version.OldestKernel(), m.sh(program+" --version"))
		}
	})
	step("G19 ordinary users cannot use the sockets after a restart", func(t *testing.T) {
		assert.Contains(t, m.sh("! setpriv --reuid=1000 --regid=1000 --clear-groups weir status"), "may not use the agent's socket")
		assert.Equal(t, "750 root\n600 root", m.sh("stat -c '%a %U' /run/weir{,/weir.sock}"))
		assert.Empty(t, m.sh("find /run/weir -type s -perm /007"))
	})
	step("G25 nothing is setuid or writable by others", func(t *testing.T) {
		for line := range strings.Lines(m.sh("dpkg-deb --contents build/weir.deb")) {
			assert.Regexp(t, `^([-d]rwxr-xr-x|-rw-r--r--|lrwxrwxrwx) root/root `, line)
		}
	})
	step("log levels and audit trail", func(t *testing.T) {
		assert.NotContains(t, m.sh("weir log show"), "level=DEBUG")
		m.sh(logs)
		assert.Contains(t, m.sh("weir log show"), `level=DEBUG msg="API request" module=api`)
		assert.Empty(t, m.sh("weir log show | sed -n '/module=api/d; /level=DEBUG/p'"))
		m.sh("weir log level error; weir endpoint quiet pod-name:bank/vault on")
		assert.Regexp(t, `msg=Change module=api who="uid 0" pid=\d+ action="log level" what=error`, m.read("log"))
		assert.Contains(t, m.read("log"), "(bank/vault): quiet on")
	})
	step("sysdump", func(t *testing.T) {
		assert.Contains(t, m.sh(dump), "endpoints: 3, ready 3")
		m.sh("weir sysdump -f plain.zip; systemctl stop weir-agent; weir sysdump -f - >down.zip")
		plain, redacted := m.parts("plain.zip"), m.parts("weir-sysdump.zip")
		for _, secret := range []string{"bank", "vault", "teller", "classified", "gold", "lockdown", "balance", "fortknox", "10.244."} {
			assert.True(t, strings.Contains(plain, secret), secret)
			assert.Empty(t, regexp.MustCompile(".*"+regexp.QuoteMeta(secret)+`\b.*`).FindString(redacted))
		}
		assert.Regexp(t, `status.json .* the agent is not running`, m.sh("weir sysdump show down.zip"))
		assert.Contains(t, m.sh("weir sysdump show down.zip maps/ipcache.json"), "10.244.0.")
		assert.Contains(t, m.sh("! weir sysdump show bank.yaml"), "give a file that weir sysdump wrote")
	})
	step("remove keeps only the data", func(t *testing.T) {
		m.sh(remove)
		require.Equal(t, clean, m.state())
		m.sh(install)
		require.Contains(t, m.sh("weir policy list"), "balance")
	})
	step("purge leaves nothing", func(t *testing.T) {
		m.sh("rm /etc/weir/objects/bank.yaml\n" + purge)
		require.Equal(t, clean, m.state())
		// Character devices stand for deleted files in an overlay.
		require.Empty(t, m.sh("find /run -name '*weir*' ! -type c"))
	})
}

// parts returns all text of a sysdump, and checks that Weir's own parts are complete.
func (m *machine) parts(name string) (all string) {
	z, err := zip.OpenReader(filepath.Join(m.dir, name))
	require.NoError(m.t, err)
	defer z.Close()
	for _, f := range z.File {
		text, err := fs.ReadFile(z, f.Name)
		require.NoError(m.t, err)
		if !strings.HasPrefix(f.Name, "host/") && f.Name != "logs/journal.log" {
			assert.Empty(m.t, f.Comment, f.Name)
		}
		all += f.Name + " " + f.Comment + "\n" + string(text)
	}
	for _, part := range []string{"versions.txt", "status.json", "settings.json", "tables/policy.json", "maps/ct.json", "maps/policy-slot-", "logs/agent.log", "logs/proxy.log"} {
		assert.True(m.t, strings.Contains(all, part), part)
	}
	return all
}
