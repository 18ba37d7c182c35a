package main

import (
	"net"
	"os"
	"path/filepath"
	"strconv"
	"time"
)

// announce makes the pod a member of the group t.name, as service discovery would. The file $RES/GROUP/$POD has
// the listener's address until someone removes it.
func (t task) announce(listener net.Listener) {
	port := listener.Addr().(*net.TCPAddr).Port
	address := net.JoinHostPort(os.Getenv("POD_IP"), strconv.Itoa(port))

	group := filepath.Join(os.Getenv("RES"), t.name)
	must(0, os.MkdirAll(group, 0o700))

	// No reader may see half an address.
	draft := group + "." + os.Getenv("POD")
	must(0, os.WriteFile(draft, []byte(address), 0o600))
	must(0, os.Rename(draft, filepath.Join(group, os.Getenv("POD"))))
}

// callEachMember calls the other members of the group t.name every t.number seconds. Each result has the member's name.
func (t task) callEachMember() {
	group := filepath.Join(os.Getenv("RES"), t.name)

	for range time.Tick(time.Duration(t.number) * time.Second) {
		members, _ := os.ReadDir(group) // it may have none yet
		for _, member := range members {
			address, err := os.ReadFile(filepath.Join(group, member.Name()))
			if err != nil || member.Name() == os.Getenv("POD") {
				continue
			}

			one := task{name: member.Name(), address: string(address), results: t.results}
			go func() { _ = one.call(true) }()
		}
	}
}
