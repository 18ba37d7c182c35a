package secondengine

import (
	"context"
	"os/exec"
	"testing"
	"time"
)

const (
	// Namespace has all workloads.
	Namespace = "shop"
	// Port is the TCP port on which every workload answers.
	Port = 8080
)

// Workload is a Deployment with one pod, whose label app has its name.
type Workload struct {
	Name    string
	Node    int      // 1 or 2
	Servers []string // it calls each of them several times a second
}

// Call is one connection of a workload to one of its servers.
type Call struct {
	Begin          time.Time
	Client, Server string
	Problem        string // empty: it was answered
}

// Cluster has two nodes, the namespace, and a running engine. Weir is not installed yet.
type Cluster interface {
	// Command makes a script for the user's directory, with weir and kubectl in its PATH.
	Command(ctx context.Context, script string) *exec.Cmd
	// Install returns once the agents audit all pods.
	Install(t *testing.T)
	// Enforce returns once the agents enforce all pods.
	Enforce(t *testing.T)
	// Deploy returns once the workloads run.
	Deploy(t *testing.T, workloads ...Workload)
	// Calls returns the calls of all workloads that have ended so far.
	Calls(t *testing.T) []Call
	// Reaches tries one further connection, which is not among the Calls. Several may run at once.
	Reaches(t *testing.T, client, server string) bool
}
