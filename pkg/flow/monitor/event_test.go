package monitor

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"testing"
	"time"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/drop"
	ptypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/types"
)

var boot = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

func TestTwinsEqualTheStructsOfC(t *testing.T) {
	testutils.SameStructs(t, map[string]any{"event": record{}})
}

// sample is a denied TCP SYN as the programs write it.
func sample() record {
	r := record{
		Timestamp: uint64(90 * time.Second), Type: 2, Reason: uint8(drop.PolicyDeny), Direction: 1, Family: bpf.FamilyV4,
		Endpoint: 12, Protocol: 6, TCPFlags: 0x02, SourcePort: [2]byte{0x9c, 0x40}, DestinationPort: [2]byte{0, 80},
		Length: 60, SourceIdentity: 1000, DestIdentity: 1001, SourcePrefix: 1 << 24, DestPrefix: 1<<24 + 1,
		Rule: 17, Revision: 5, IfIndex: 33,
	}
	copy(r.SourceAddress[:], []byte{10, 0, 0, 1})
	copy(r.DestinationAddress[:], []byte{10, 0, 0, 2})
	return r
}

func encodeRecord(t testing.TB, r record) []byte {
	t.Helper()
	b, err := binary.Append(nil, binary.NativeEndian, r)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestARecordBecomesAnEvent(t *testing.T) {
	got, err := Decode(encodeRecord(t, sample()), boot)
	if err != nil {
		t.Fatal(err)
	}
	want := Event{
		Time: boot.Add(90 * time.Second), Type: flow.Verdict, Verdict: ptypes.Deny, Reason: drop.PolicyDeny, Direction: ptypes.Egress,
		Endpoint: 12, Protocol: types.ProtoTCP, TCPFlags: 2, Rule: 17, Revision: 5, Length: 60, IfIndex: 33,
		Source:      Peer{netip.MustParseAddr("10.0.0.1"), 40000, 1000, 1 << 24},
		Destination: Peer{netip.MustParseAddr("10.0.0.2"), 80, 1001, 1<<24 + 1},
	}
	if got != want {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

func TestVerdictsAndFamilies(t *testing.T) {
	r := sample()
	r.Reason = 0
	if e, err := Decode(encodeRecord(t, r), boot); err != nil || e.Verdict != ptypes.Allow {
		t.Errorf("a verdict without a reason allows: %+v, %v", e, err)
	}
	r.Type = 1
	if e, err := Decode(encodeRecord(t, r), boot); err != nil || e.Verdict != ptypes.Deny {
		t.Errorf("a drop denies: %+v, %v", e, err)
	}
	r.Family, r.Protocol, r.DestinationPort = bpf.FamilyV6, 58, [2]byte{128, 3}
	r.SourceAddress = netip.MustParseAddr("fd00::1").As16()
	e, err := Decode(encodeRecord(t, r), boot)
	if err != nil || e.ICMPType != 128 || e.ICMPCode != 3 || e.Destination.Port != 0 || e.Source.Port != 40000 ||
		e.Source.Addr != netip.MustParseAddr("fd00::1") {
		t.Errorf("an echo request: %+v, %v", e, err)
	}
	r.Family = 0
	if e, err := Decode(encodeRecord(t, r), boot); err != nil || e.Source.Addr.IsValid() || e.ICMPType != 0 {
		t.Errorf("a frame that is not IP: %+v, %v", e, err)
	}
}

func TestFlagsAreReadAsTheVersionHasThem(t *testing.T) {
	for version, want := range []flow.Flags{flow.Proxied, flow.Reply | flow.Midstream, flow.Reply | flow.Midstream} {
		r := sample()
		r.Reason, r.Version, r.Flags, r.L7 = 0, uint8(version), 0xc9, 3
		if e, err := Decode(encodeRecord(t, r), boot); err != nil || e.Flags != want || !e.Service || e.Version != r.Version {
			t.Errorf("version %d: %+v, %v", version, e, err)
		}
	}
}

func TestWhatIsNoRecordIsRefused(t *testing.T) {
	good := encodeRecord(t, sample())
	if _, err := Decode(append(bytes.Clone(good), 1, 2, 3), boot); err != nil {
		t.Errorf("a longer record of a later version: %v", err)
	}
	for name, change := range map[string]func([]byte) []byte{
		"nothing":           func([]byte) []byte { return nil },
		"a cut record":      func(b []byte) []byte { return b[:recordSize-1] },
		"an unknown type":   func(b []byte) []byte { b[8] = 9; return b },
		"the type Lost":     func(b []byte) []byte { b[8] = 255; return b },
		"a third direction": func(b []byte) []byte { b[10] = 2; return b },
		"a third family":    func(b []byte) []byte { b[11] = 3; return b },
	} {
		if e, err := Decode(change(bytes.Clone(good)), boot); err == nil {
			t.Errorf("%s became %+v", name, e)
		}
	}
}

// ofAllVersions returns the sample in the versions 0 to 2, each with the types 0 to 255. Later
// versions have unknown flags, and version 2 is longer.
func ofAllVersions(t testing.TB) (records [][]byte) {
	for version, more := range []int{0, 0, 16} {
		for kind := range 256 {
			r := sample()
			r.Version, r.Flags, r.Type = uint8(version), uint8(min(version, 1))<<6, uint8(kind)
			records = append(records, append(encodeRecord(t, r), bytes.Repeat([]byte{0xff}, more)...))
		}
	}
	return records
}

func FuzzDecode(f *testing.F) {
	for _, b := range ofAllVersions(f) {
		f.Add(b)
	}
	f.Add([]byte{})
	f.Add(bytes.Repeat([]byte{0xff}, recordSize))
	f.Fuzz(func(t *testing.T, b []byte) {
		e, err := Decode(b, boot)
		if err != nil {
			return
		}
		if e.Source.Addr.IsValid() != e.Destination.Addr.IsValid() {
			t.Errorf("one end has an address: %+v", e)
		}
	})
}
