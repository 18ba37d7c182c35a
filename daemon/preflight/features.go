package preflight

import (
	"runtime"
	"strings"

	"github.com/weirnet/weir/pkg/bpf/linux"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/version"
)

const (
	codeOldKernel = "old-kernel"
	newerKernel   = "on Debian 12: apt-get install linux-image-6.12-" + runtime.GOARCH
)

func refuseMissing(r *Result, release string, missing []string) {
	if len(missing) > 0 {
		r.fail("Linux "+release+" lacks "+strings.Join(missing, ", "), "boot Linux "+version.OldestKernel()+" or later")
	}
}

// kernelLimits names what Weir cannot enforce on the running kernel.
func kernelLimits() []health.Warning {
	return limitsOf(linux.HasNetfilterPrograms(), linux.HasContextCast())
}

func limitsOf(netfilterPrograms, contextCast bool) []health.Warning {
	var r Result
	if !netfilterPrograms {
		r.warn("the kernel cannot enforce host policy, because it has no netfilter programs",
			"if you need host policy, boot Linux 6.4 or later with CONFIG_NETFILTER_BPF_LINK; "+newerKernel)
	}
	if !contextCast {
		r.warn("a pod with CAP_NET_RAW can evade port rules by a partial checksum, because the kernel has no bpf_cast_to_kern_ctx",
			"drop NET_RAW from untrusted pods, or boot Linux 6.2 or later; "+newerKernel)
	}
	return r.Problems
}
