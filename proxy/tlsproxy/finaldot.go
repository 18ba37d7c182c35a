package tlsproxy

import (
	"bytes"
	"slices"

	"golang.org/x/crypto/cryptobyte"
)

const (
	dotMask      = 'x'
	recordHeader = 3      // bytes before a record's length
	helloHeader  = 4 + 34 // bytes before the session: type, length, version and random

	extensionServerName = 0
	hostNameKind        = 0
)

// maskFinalDot returns a copy of the records of a hello in which a letter replaces the final dot of the server
// name, or nil. crypto/tls refuses such a name, but Python and Node send it, and servers accept it.
func maskFinalDot(records []byte) []byte {
	records = slices.Clone(records)
	var fragments [][]byte
	rest := cryptobyte.String(records)
	var fragment cryptobyte.String
	for rest.Skip(recordHeader) && rest.ReadUint16LengthPrefixed(&fragment) {
		fragments = append(fragments, fragment)
	}

	message := slices.Concat(fragments...)
	name := serverNameIn(message)
	if !bytes.HasSuffix(name, []byte(".")) || bytes.HasSuffix(name, []byte("..")) {
		return nil
	}

	name[len(name)-1] = dotMask
	for _, fragment := range fragments {
		message = message[copy(fragment, message):]
	}
	return records
}

// serverNameIn returns a part of message. It leaves all checks to crypto/tls.
func serverNameIn(message cryptobyte.String) []byte {
	var session, ciphers, compressions, extensions cryptobyte.String
	ok := message.Skip(helloHeader) &&
		message.ReadUint8LengthPrefixed(&session) &&
		message.ReadUint16LengthPrefixed(&ciphers) &&
		message.ReadUint8LengthPrefixed(&compressions) &&
		message.ReadUint16LengthPrefixed(&extensions)
	if !ok {
		return nil
	}

	var extension, names, name cryptobyte.String
	var kind uint16
	var nameKind uint8
	for extensions.ReadUint16(&kind) && extensions.ReadUint16LengthPrefixed(&extension) {
		if kind != extensionServerName || !extension.ReadUint16LengthPrefixed(&names) {
			continue
		}
		if names.ReadUint8(&nameKind) && nameKind == hostNameKind && names.ReadUint16LengthPrefixed(&name) {
			return name
		}
	}
	return nil
}
