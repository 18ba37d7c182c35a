// Package lab has aliases for the names that moved to cli/lab.
//
// Deprecated: Import github.com/weirnet/weir/cli/lab.
package lab

import "github.com/weirnet/weir/cli/lab"

type (
	AttachedHost = lab.AttachedHost
	AttachedPod  = lab.AttachedPod
	Config       = lab.Config
	Denial       = lab.Denial
	Difference   = lab.Difference
	Flow         = lab.Flow
	Host         = lab.Host
	Lab          = lab.Lab
	Netns        = lab.Netns
	Pod          = lab.Pod
	Port         = lab.Port
	ProbeOptions = lab.ProbeOptions
	Record       = lab.Record
	Result       = lab.Result
	Row          = lab.Row
	Source       = lab.Source
	Table        = lab.Table
	Target       = lab.Target
)

const (
	CellAllowed         = lab.CellAllowed
	CellBoth            = lab.CellBoth
	CellEgress          = lab.CellEgress
	CellIngress         = lab.CellIngress
	CellSilent          = lab.CellSilent
	CellSkip            = lab.CellSkip
	DefaultProbeTimeout = lab.DefaultProbeTimeout
)

var (
	Compare    = lab.Compare
	Letter     = lab.Letter
	NewNetns   = lab.NewNetns
	NodeAddr   = lab.NodeAddr
	Open       = lab.Open
	ReadTables = lab.ReadTables
	SendProbes = lab.SendProbes
	ServePorts = lab.ServePorts
	Tables     = lab.Tables
	Up         = lab.Up
)
