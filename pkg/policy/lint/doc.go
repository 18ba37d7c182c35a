// Package lint has aliases for the names that moved to pkg/offline/lint.
//
// Deprecated: Import github.com/weirnet/weir/pkg/offline/lint.
package lint

import "github.com/weirnet/weir/pkg/offline/lint"

type (
	Code      = lint.Code
	Finding   = lint.Finding
	Namespace = lint.Namespace
	World     = lint.World
)

const (
	IgnoreAnnotation = lint.IgnoreAnnotation
)

var (
	CIDROfPods        = lint.CIDROfPods
	Check             = lint.Check
	Codes             = lint.Codes
	Compare           = lint.Compare
	Contradiction     = lint.Contradiction
	DenyOnly          = lint.DenyOnly
	EmptyElement      = lint.EmptyElement
	EmptyIsAll        = lint.EmptyIsAll
	EmptyPeers        = lint.EmptyPeers
	EmptyRuleList     = lint.EmptyRuleList
	ExceptIsNoDeny    = lint.ExceptIsNoDeny
	ExceptOutside     = lint.ExceptOutside
	HostNetworkOnly   = lint.HostNetworkOnly
	NoNamespace       = lint.NoNamespace
	NoNamespaceObject = lint.NoNamespaceObject
	NoPeer            = lint.NoPeer
	NoPolicyTypes     = lint.NoPolicyTypes
	NoReference       = lint.NoReference
	NoSubject         = lint.NoSubject
	NotOutside        = lint.NotOutside
	NothingLeft       = lint.NothingLeft
	OtherNamespace    = lint.OtherNamespace
	Overridden        = lint.Overridden
	PortIsTCP         = lint.PortIsTCP
	Problem           = lint.Problem
	Refused           = lint.Refused
	Run               = lint.Run
	Shadowed          = lint.Shadowed
	TypesIgnore       = lint.TypesIgnore
	UnknownCode       = lint.UnknownCode
	UnknownPort       = lint.UnknownPort
)
