// Package rest declares the names that Helm's engine needs to compile; see ../../go.mod.
package rest

// Config would say how to reach a cluster.
type Config struct{}
