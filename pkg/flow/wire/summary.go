package wire

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/weirnet/weir/pkg/flow"
)

var rcodes = map[int]string{-1: "no answer", 0: "NOERROR", 1: "FORMERR", 2: "SERVFAIL", 3: "NXDOMAIN", 4: "NOTIMP", 5: "REFUSED"}

// result continues the summary of a flow with what the stock client does not print: the
// answer to a DNS query, the latency, and Weir's own drop reasons, which it shows as numbers.
func result(f *flow.Flow) (text string) {
	if f.Type == flow.Drop && !f.Reason.IsPolicy() && f.Source.Addr.IsValid() {
		meaning, _ := f.Reason.CauseAndAdvice()
		return fmt.Sprintf("; %s: %s", f.Reason, meaning)
	}
	if f.L7 == nil || f.L7.TLS != nil {
		return ""
	}

	if d := f.L7.DNS; d != nil && len(d.Addrs) > 0 {
		text = fmt.Sprintf(": %s, TTL %d", strings.Trim(fmt.Sprint(d.Addrs), "[]"), d.TTL)
	} else if d != nil {
		text = ": " + cmp.Or(rcodes[d.RCode], fmt.Sprint("rcode ", d.RCode))
	}
	if f.L7.Latency > 0 {
		text += fmt.Sprintf(", %.1f ms", f.L7.Latency.Seconds()*1000)
	}
	return text
}
