// Package nft reads and changes nftables over netlink.
//
// A Conn lists tables, chains, rules and sets; Commit sends a Batch as one transaction.
// github.com/google/nftables encodes the objects and decodes the expressions.
//
// # Neighbours
//
// pkg/datapath/ruleset keeps Weir's table with it, and pkg/datapath/filter the rules in the
// chains of others. The lab and sysdump use it too.
//
// # Rules
//
//   - A Conn belongs to the network namespace of the thread that opens it, and has a deadline.
//   - The rules of others never make a read fail. The library's GetRules fails on some
//     expressions and silently leaves out others, so this package splits the dumps itself.
//   - Sets carry no description of their key as an expression, on which some versions of nft crash.
package nft
