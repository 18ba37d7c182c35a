// Package scheme declares the names that Helm's engine needs to compile; see ../../../go.mod.
package scheme

import "k8s.io/apimachinery/pkg/runtime"

// Scheme knows no kinds.
var Scheme = runtime.NewScheme()
