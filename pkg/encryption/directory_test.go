package encryption

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/encryption/wireguard"
)

const grace = 10 * time.Minute

var start = time.Unix(1_800_000_000, 0)

func keyOf(owner string, g generation) wireguard.PublicKey {
	return sha256.Sum256(fmt.Append(nil, owner, g))
}

func recordOf(owner string, mode Mode, generations ...generation) record {
	r := record{Version: formatVersion, Mode: mode}
	for _, g := range generations {
		r.Keys = append(r.Keys, publicKey{g, keyOf(owner, g)})
	}
	if len(generations) > 0 {
		r.Moved = generations[0]
	}
	return r
}

func nodeAt(name string, host byte) Node {
	a := netip.AddrFrom4([4]byte{192, 0, 2, host})
	return Node{Name: name, Endpoint: a, Addresses: []netip.Addr{a}, Prefixes: []netip.Prefix{netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, host, 0}), 24)}}
}

func TestARecordHasAStableText(t *testing.T) {
	const text = `{"version":1,"mode":"wireguard","keys":[{"generation":3,"publicKey":"wMwjTurPTyfFpo0dgtcc5YEkvMpa0RvO1vs/EpCWjyA="}],"moved":3}`
	r, err := parseRecord(text)
	require.NoError(t, err)
	assert.Equal(t, text, r.String())
	for want, damaged := range map[string]string{
		"format version 2": strings.Replace(text, `"version":1`, `"version":2`, 1),
		"mode":             strings.Replace(text, "wireguard", "ipsec", 1),
		"32 bytes":         strings.Replace(text, "wMwj", "", 1),
		"lacks a key":      strings.Replace(text, "publicKey", "key", 1),
		"generations [0]":  strings.Replace(text, `"generation":3`, `"generation":0`, 1),
		"[1 3]":            recordOf("a", WireGuard, 1, 3).String(),
		"[2 1]":            recordOf("a", WireGuard, 2, 1).String(),
		"3 keys":           recordOf("a", WireGuard, 1, 2, 3).String(),
		"4096 bytes":       text + strings.Repeat(" ", MaxRecordBytes),
	} {
		_, err := parseRecord(damaged)
		assert.ErrorContains(t, err, want)
	}
}

func FuzzParseRecord(f *testing.F) {
	f.Add(recordOf("a", Migrate, 1, 2).String())
	f.Add(recordOf("a", Off).String())
	f.Fuzz(func(t *testing.T, text string) {
		r, err := parseRecord(text)
		if err != nil {
			return
		}
		for _, k := range r.Keys {
			require.Contains(t, []int{0, 1}, k.Generation.slot())
		}
		again, err := parseRecord(r.String())
		require.NoError(t, err)
		require.True(t, entry{Record: r}.equal(entry{Record: again}))
	})
}

func TestAKnownKeyOutlastsTheFaultsOfTheStoreForTheGrace(t *testing.T) {
	nodes := []Node{nodeAt("a", 1)}
	known, _ := directory{}.update(nodes, map[string]string{"a": recordOf("a", WireGuard, 5).String()}, nil, grace, start)
	for name, c := range map[string]struct {
		published  map[string]string
		afterGrace generation
	}{
		"it is not read yet":        {nil, 5},
		"it has lost its data":      {map[string]string{}, 0},
		"it comes from a backup":    {map[string]string{"a": recordOf("a", WireGuard, 3).String()}, 3},
		"it has only other records": {map[string]string{"gone": recordOf("gone", WireGuard, 9).String()}, 0},
	} {
		d, refused := known.update(nodes, c.published, nil, grace, start)
		d, _ = d.update(nodes, c.published, nil, grace, start.Add(grace-time.Second))
		assert.Empty(t, refused, name)
		assert.EqualValues(t, 5, d.newest(), name)
		d, _ = d.update(nodes, c.published, nil, grace, start.Add(grace))
		assert.Equal(t, c.afterGrace, d.newest(), name)
	}
	deleted, _ := known.update(nil, nil, nil, grace, start)
	assert.Empty(t, deleted, "the key goes with its Node")

	lost := nodeAt("lost-192.0.2.1", 1)
	lost.Lost = true
	assert.Equal(t, "a", known.nameLost([]Node{lost})[0].Name)
}

func TestThePresentOwnerKeepsADuplicateKey(t *testing.T) {
	nodes, text := []Node{nodeAt("a", 1), nodeAt("b", 2)}, recordOf("b", WireGuard, 1).String()
	both := map[string]string{"a": text, "b": text}
	d, _ := directory{}.update(nodes, map[string]string{"b": text}, nil, grace, start)
	for range 2 {
		var refused map[string]string
		d, refused = d.update(nodes, both, nil, grace, start)
		assert.Equal(t, []string{"b"}, slices.Collect(maps.Keys(d)))
		assert.Equal(t, map[string]string{"a": "it has published the same key as node b"}, refused)
	}

	d, refused := directory{}.update(nodes, both, nil, grace, start)
	assert.Empty(t, d, "nobody can tell which is right")
	assert.Len(t, refused, 2)

	d, refused = directory{}.update(nodes, map[string]string{"a": text}, recordOf("b", WireGuard, 1).Keys, grace, start)
	assert.Empty(t, d)
	assert.Contains(t, refused["a"], "this node")
}

func TestBothFilesAreReadAsTheyWereWritten(t *testing.T) {
	s := Settings{Node: "n1", DataDir: t.TempDir()}
	assert.False(t, s.Active())
	keys, err := keyring{}.with(7)
	require.NoError(t, err)
	require.NoError(t, keys.save(s))
	assert.True(t, s.Active(), "a node that is off must remove what it has left")
	read, damage := loadKeyring(s)
	require.Nil(t, damage)
	assert.Equal(t, keys.public(), read.public())
	assert.NotContains(t, fmt.Sprintf("%v %+v %#v", keys, keys, keys), keys[0].key.Reveal())

	d := directory{"a": {Record: recordOf("a", Migrate, 1, 2), Endpoint: netip.MustParseAddr("192.0.2.1")}}
	require.NoError(t, d.save(s))
	again, damage := loadDirectory(s)
	require.Nil(t, damage)
	assert.Equal(t, d, again)

	s.Node = "clone"
	read, damage = loadKeyring(s)
	assert.Nil(t, damage)
	assert.Empty(t, read)
}

func FuzzParseKeyring(f *testing.F) {
	const key = "4N2AVt803Vmqqa4A28f3JYhH0BfW4p6dkg6X3UYpC3s="
	f.Add(`{"version":1,"node":"n1","keys":[{"generation":1,"privateKey":"` + key + `"}]}`)
	f.Add(`{"version":1,"node":"n1","keys":[{"generation":"` + key + `"}]}`)
	f.Add(`{"version":1,"node":"n1","keys":[{"generation":1,"privateKey":"` + key + `x"}]}`)
	f.Fuzz(func(t *testing.T, text string) {
		keys, err := parseKeyring([]byte(text), "n1")
		require.NotContains(t, fmt.Sprint(err), key[:8])
		if len(keys) > 0 {
			require.NoError(t, record{Version: formatVersion, Mode: WireGuard, Keys: keys.public()}.validate())
		}
	})
}

func TestAnotherClusterCannotDisturbTheKeysOfThisOne(t *testing.T) {
	nodes := []Node{nodeAt("a", 1), nodeAt("copy@west", 2), nodeAt("ahead@west", 3), nodeAt("good@west", 4)}
	published := map[string]string{
		"a":          recordOf("a", WireGuard, 1).String(),
		"copy@west":  recordOf("a", WireGuard, 1).String(),
		"ahead@west": recordOf("ahead", WireGuard, maxGeneration).String(),
		"good@west":  recordOf("good", WireGuard, 2).String(),
	}

	d, refused := directory{}.update(nodes, published, nil, grace, start)
	assert.ElementsMatch(t, []string{"a", "good@west"}, slices.Collect(maps.Keys(d)))
	assert.EqualValues(t, 2, d.newest())
	assert.Contains(t, refused["copy@west"], "the key of a node of this cluster")
	assert.Contains(t, refused["ahead@west"], "generations ahead")
}
