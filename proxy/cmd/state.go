package cmd

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/pkg/util/atomicfile"
)

const (
	policyFile  = "policy.json"
	namesFile   = "names.json" // only read: releases up to 0.7.0 wrote it
	answersFile = "answers.json"

	stateVersion = 1 // of all files, which do not name it
)

// stateFile is the form of all files. Their numbers and times end with the boot.
type stateFile[T any] struct {
	Boot    string `json:"boot"`
	Content T      `json:"content"`
}

// openState prepares the state directory. Other proxies cannot start until the result is closed.
func (p *proxy) openState() (lock *os.File, err error) {
	if p.boot, err = bpf.BootID(); err != nil {
		return nil, err
	}
	if err = atomicfile.Dir(p.stateDir, 0o700); err == nil {
		lock, err = atomicfile.OpenLock(filepath.Join(p.stateDir, "start.lock"))
	}
	if err != nil {
		return nil, fmt.Errorf("open the state directory: %w; check --state-dir", err)
	}
	for end := time.Now().Add(2 * handOverTimeout); time.Now().Before(end); time.Sleep(tick) {
		if err = syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err == nil {
			return lock, nil
		}
	}
	return nil, errors.Join(fmt.Errorf("lock %s: %w; end the other weir-proxy that hangs in its start", lock.Name(), err), lock.Close())
}

// checkVersion refuses a state file of a newer proxy.
func (p *proxy) checkVersion(name string) error {
	path := filepath.Join(p.stateDir, name)
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return nil // reading a pipe would block
	}
	data, _ := os.ReadFile(path) // load reports damage
	return atomicfile.CheckVersion(path, data, stateVersion)
}

// save writes a state file. If that fails, it removes the outdated one.
func (p *proxy) save(name string, content any) {
	if err := p.checkVersion(name); err != nil {
		p.log.Warn("cannot save the state; the next proxy will depend on the agent", "error", err)
		return
	}
	path := filepath.Join(p.stateDir, name)
	data, err := json.Marshal(stateFile[any]{p.boot, content})
	if err == nil {
		err = atomicfile.Write(path, data, 0o600)
	}
	if err != nil {
		p.log.Warn("cannot save the state; the next proxy will depend on the agent", "file", path, "error", err)
		p.guard.Count(wire.StateUnsaved)
		_ = os.Remove(path)
	}
}

// load reads a state file of this boot. It sets a damaged one aside.
func load[T any](p *proxy, name string) (content T, ok bool) {
	var file stateFile[T]
	var newer error
	path := filepath.Join(p.stateDir, name)
	damage := atomicfile.LoadShared(path, func(data []byte) error {
		if newer = atomicfile.CheckVersion(path, data, stateVersion); newer != nil {
			return nil
		}
		return json.Unmarshal(data, &file)
	})
	if newer != nil {
		p.log.Warn("going on without a state file", "error", newer)
	} else if damage != nil {
		p.log.Warn("going on without a state file", "error", damage)
	} else if file.Boot == p.boot {
		return file.Content, true
	}
	return content, false
}

// loadPolicy puts the sets of the stored policy in force.
func (p *proxy) loadPolicy() (wire.Policy, bool) {
	policy, ok := load[wire.Policy](p, policyFile)
	if !ok {
		return policy, false
	}
	err := p.guard.SetPolicy(policy)
	if err != nil {
		p.log.Warn("cannot use the stored policy", "error", err)
	}
	return policy, err == nil
}

// followPolicy loads each policy that the active proxy stores.
func (p *proxy) followPolicy() {
	var last os.FileInfo
	for range time.Tick(tick) {
		info, err := os.Stat(filepath.Join(p.stateDir, policyFile))
		if err == nil && (last == nil || !os.SameFile(info, last) || !info.ModTime().Equal(last.ModTime())) {
			last = info
			p.loadPolicy()
		}
	}
}

func (o options) tellReady() error {
	if o.readyFile == "" {
		return nil
	}
	return atomicfile.Write(o.readyFile, nil, 0o600)
}
