package copies

import (
	"compress/gzip"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/weirnet/weir/pkg/history"
)

// maxUnpacked keeps one object from filling the memory of its readers.
const maxUnpacked = 32 << 20

// Unpack reads the Record of a Copy. Its result is empty after an error, but never nil.
func Unpack(text string) (*history.Record, error) {
	if text == "" {
		return &history.Record{}, nil
	}

	lines, err := gzip.NewReader(base64.NewDecoder(base64.StdEncoding, strings.NewReader(text)))
	if err != nil {
		return &history.Record{}, fmt.Errorf("the copy is damaged: %w", err)
	}
	record, err := history.Read(io.LimitReader(lines, maxUnpacked))
	if err != nil {
		return &history.Record{}, err
	}
	return record, nil
}

// Pack returns the Record of a Copy, of at most maxBytes. To make it fit, it widens and drops rows as
// a full table does. noteLoss then gets a copy of the coverage and the number of dropped rows, and adds the gap.
func Pack(whole *history.Record, maxBytes int, noteLoss func([]history.Coverage, uint64) []history.Coverage) (string, error) {
	part := *whole
	for {
		text, unpacked, err := encode(&part)
		if err != nil || (len(text) <= maxBytes && unpacked < maxUnpacked) {
			return text, err
		}
		if len(part.Rows()) == 0 {
			return "", fmt.Errorf("the times of the record alone take more than %d bytes", maxBytes)
		}

		share := min(float64(maxBytes)/float64(len(text)), maxUnpacked/float64(unpacked))
		table := history.Table{Limit: int(0.95 * share * float64(len(part.Rows())))}
		table.AddAll(whole.Rows())

		part.Set = table.Select(time.Time{}, "")
		if dropped := table.TakeDropped(); dropped > 0 {
			part.Nodes = noteLoss(slices.Clone(whole.Nodes), dropped)
		}
	}
}

// AsLostEvents is the noteLoss for the record of one node.
func AsLostEvents(nodes []history.Coverage, dropped uint64) []history.Coverage {
	if len(nodes) > 0 && len(nodes[0].Watched) > 0 {
		watched := slices.Clone(nodes[0].Watched)
		watched[len(watched)-1].Lost += dropped
		nodes[0].Watched = watched
	}
	return nodes
}

func encode(record *history.Record) (text string, unpacked int, err error) {
	var out strings.Builder
	var size byteCounter
	encoder := base64.NewEncoder(base64.StdEncoding, &out)
	packer := gzip.NewWriter(encoder)

	err = errors.Join(record.Write(io.MultiWriter(packer, &size)), packer.Close(), encoder.Close())
	return out.String(), int(size), err
}

type byteCounter int

func (c *byteCounter) Write(p []byte) (int, error) {
	*c += byteCounter(len(p))
	return len(p), nil
}
