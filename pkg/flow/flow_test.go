package flow

import (
	"testing"
	"unsafe"
)

// The history of an agent is 16384 flows by value.
func TestAFlowStaysSmall(t *testing.T) {
	if size := unsafe.Sizeof(Flow{}); size > 192 {
		t.Errorf("a flow has %d bytes, want at most 192", size)
	}
}

func TestFlagNamesFollowTheHeader(t *testing.T) {
	for flags, want := range map[TCPFlags]string{0: "", 0x12: "SYN,ACK", 0xff: "FIN,SYN,RST,PSH,ACK,URG,ECE,CWR"} {
		if got := flags.String(); got != want {
			t.Errorf("%#x is %q, want %q", uint8(flags), got, want)
		}
	}
}

func TestTypesHaveNames(t *testing.T) {
	for typ, want := range map[Type]string{Drop: "drop", Verdict: "verdict", Audit: "audit", Lost: "lost", 9: "type 9"} {
		if got := typ.String(); got != want {
			t.Errorf("type %d is %q, want %q", uint8(typ), got, want)
		}
	}
}
