// Package testfile has aliases for the names that moved to pkg/offline/testfile.
//
// Deprecated: Import github.com/weirnet/weir/pkg/offline/testfile.
package testfile

import (
	"github.com/weirnet/weir/pkg/offline/testfile"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/target"
)

type (
	Answer      = target.Answer
	Port        = target.Port
	Asked       = testfile.Asked
	Case        = testfile.Case
	Expectation = testfile.Expectation
	File        = testfile.File
	Report      = testfile.Report
	Suite       = testfile.Suite
)

const (
	IPv4       = target.IPv4
	IPv6       = target.IPv6
	Kind       = k8s.KindTest
	APIVersion = testfile.APIVersion
)

var (
	Is        = k8s.Document.IsTest
	ParsePort = target.ParsePort
	Ask       = testfile.Ask
	Broken    = testfile.Broken
	Named     = testfile.Named
	Read      = testfile.Read
)
