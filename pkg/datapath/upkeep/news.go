package upkeep

import (
	"github.com/weirnet/weir/pkg/datapath/filter"
)

// Topic is a part of the node whose changes the kernel announces.
type Topic int

// The topics.
const (
	TopicNetwork Topic = iota + 1 // links, addresses, routes, routing rules, queueing disciplines
	TopicFilter                   // the packet filter
)

// maxSkips is the number of checks in a row that may leave a step out. A change without a
// notice, such as a tool that was uninstalled, is found by the check after them.
const maxSkips = 19

// news holds the kernel's notices. A topic is missing if the kernel does not offer them.
type news map[Topic]*Box

func (k *Keeper) subscribe() news {
	n := news{}
	for t, open := range map[Topic]func() (*Box, error){TopicNetwork: NetworkNotices, TopicFilter: FilterNotices} {
		box, err := open()
		if err != nil {
			k.log.Info("The kernel does not announce some changes of the node; every check looks for them", "error", err)
			continue
		}
		n[t] = box
	}
	return n
}

// unchanged returns the topics that have not changed since the last call.
func (n news) unchanged() (out []Topic) {
	for t, box := range n {
		if !box.Take() && (t != TopicFilter || !filter.Legacy()) {
			out = append(out, t)
		}
	}
	return out
}

func (n news) close() {
	for _, box := range n {
		box.Close()
	}
}
