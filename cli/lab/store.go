package lab

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// The files on which etcd listens, so that all namespaces reach it. Versions before 3.5 accept
// only a name with a port, in their working directory.
const (
	EtcdSocket     = "etcd:1"
	etcdPeerSocket = "etcd:2"
)

var errNoEtcd = errors.New("the lab has no etcd; make one with: weir lab up --store etcd")

// etcdFlags returns the settings of an agent that uses the lab's etcd.
func (l *Lab) etcdFlags() []string {
	return []string{"--identity-store=etcd", "--etcd-endpoints=unix://" + filepath.Join(l.dir, EtcdSocket)}
}

// PrepareEtcd removes the sockets of a killed etcd from a directory, and returns the command of
// an etcd that runs there. Its data does not outlive a power cut.
func PrepareEtcd(program, dir string) []string {
	os.Remove(filepath.Join(dir, EtcdSocket)) // etcd reports it if one is left
	os.Remove(filepath.Join(dir, etcdPeerSocket))
	const client, peer = "unix://" + EtcdSocket, "unix://" + etcdPeerSocket
	return []string{program, "--data-dir=etcd-data", "--unsafe-no-fsync", "--heartbeat-interval=20", "--election-timeout=100",
		"--listen-client-urls=" + client, "--advertise-client-urls=" + client,
		"--listen-peer-urls=" + peer, "--initial-advertise-peer-urls=" + peer, "--initial-cluster=default=" + peer}
}

// StartEtcd starts the lab's etcd and waits until it listens.
func (l *Lab) StartEtcd() (err error) {
	r := &l.Record
	if r.Etcd == "" {
		return errNoEtcd
	}
	if r.EtcdPID != 0 && alive(r.EtcdPID, r.Etcd) {
		return fmt.Errorf("starting etcd: it runs already, as process %d; stop it first", r.EtcdPID)
	}
	log := filepath.Join(l.dir, "etcd.log")
	if r.EtcdPID, err = l.spawnIn(l.dir, log, PrepareEtcd(r.Etcd, l.dir)); err != nil {
		return fmt.Errorf("starting etcd: %w", err)
	}
	if err := l.save(); err != nil {
		return err
	}
	for end := time.Now().Add(time.Minute); time.Now().Before(end) && alive(r.EtcdPID, ""); time.Sleep(20 * time.Millisecond) {
		if c, err := net.DialTimeout("unix", filepath.Join(l.dir, EtcdSocket), time.Second); err == nil {
			return c.Close()
		}
	}
	text, _ := os.ReadFile(log)
	return fmt.Errorf("etcd does not start; the end of its log: %s", text[max(0, len(text)-500):])
}

// StopEtcd ends the lab's etcd as a crash would. With wipe it also deletes the data.
func (l *Lab) StopEtcd(wipe bool) error {
	if l.Record.Etcd == "" {
		return errNoEtcd
	}
	if err := l.stop(&l.Record.EtcdPID, l.Record.Etcd, unix.SIGKILL); err != nil || !wipe {
		return err
	}
	return os.RemoveAll(filepath.Join(l.dir, "etcd-data"))
}
