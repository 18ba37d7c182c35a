// Package policy turns policies into the content of policy maps: it finds the rules that
// select a pod, and makes entries of them for the existing identities.
//
// # What
//
// Resolve picks a subject's rules and ranks them (SelectorPolicy). An Index
// knows the identities, which of them each selector matches, and the named ports
// of the pods behind them. The two together give a MapState: the lines of a policy map.
// In each plane (one identity and direction) the longest match is always the strongest
// line that covers the packet.
//
// # Neighbours
//
// policy/k8s writes the policies, policy/repository holds the Index and caches
// results, policy/explain prints them, pkg/endpoint turns a MapState into kernel
// keys, and policy/oracle gives tests the right answer.
//
// # Rules
//
// Pure: no clock, no goroutine, no I/O; every value is immutable once returned
// and may be shared. A deny beats an allow of the same tier and priority, however
// specific the allow is. Of equally strong rules, the first in the order of
// RuleRef.Compare is reported as the deciding one. Label selectors ask who, so they never
// match a pod's prefix identity; CIDR peers ask where, so they match only prefix
// identities. If the kernel cannot distinguish two pods for a named port, the connection
// is denied; see Index.
//
// A rule with an L7 part is a redirect, which beats the plain allows of its tier and priority.
// Its line names an L7 set that holds all those rules, so the plain allows still let every
// request pass. The local node bypasses redirects for anybody.
//
// Where one of Calico's policies applies, the tiers and policies of the subject are numbered in Calico's
// order, and each tier is a stage (tiers.go). The kernel follows only three stages, so no agent reads these kinds.
//
// An egress rule that allows all backends of a Service gets a copy for each address of the DNS cache that
// stands for it (standins.go). The copies exist only in a SelectorPolicy, and have the key of their rule.
//
// Outside prefixes that exactly the same rules select may share one identity (leaders.go), and a rule with many blocks
// is matched through one sorted list (lists.go). So a long list costs each subject a few lines.
// Many selectors, of one rule or of many (ruleindex.go), get an index, so a connection is not compared with each of them.
//
// The emergency switch takes the place of a default deny (allowall.go).
//
// An unknown pod and a forwarded outside client each stand for many possible peers. They pass only
// where all of those would.
//
// # Try it
//
//	go test ./pkg/policy
package policy
