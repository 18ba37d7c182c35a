package rulediff

import (
	"fmt"
	"strings"
)

const (
	longList     = 20 // items of one peer, such as excepts or the values of a label
	changedItems = 10 // that are shown of such a list
)

// noteUnchangedItems gives each change of one policy the items that the changes with the opposite verb have.
func noteUnchangedItems(changes []Change) {
	items := map[string]map[string]bool{Adds: {}, Removes: {}}
	for _, c := range changes {
		for _, peer := range c.Peers {
			for item := range strings.SplitSeq(peer, ", ") {
				items[c.Verb][item] = true
			}
		}
	}

	opposite := map[string]string{Adds: Removes, Removes: Adds}
	for i, c := range changes {
		changes[i].unchanged = items[opposite[c.Verb]]
	}
}

// shortPeers returns the peers with only the changed items of their long lists.
func (c Change) shortPeers() (peers []string) {
	for _, peer := range c.Peers {
		peers = append(peers, shortList(peer, c.unchanged))
	}
	return peers
}

// shortList keeps the first and the last item, which have the words around the list.
func shortList(peer string, unchanged map[string]bool) string {
	items := strings.Split(peer, ", ")
	if len(items) <= longList {
		return peer
	}

	last := len(items) - 1
	shown := []string{items[0]}
	for _, item := range items[1:last] {
		if !unchanged[item] && len(shown) <= changedItems {
			shown = append(shown, item)
		}
	}
	return fmt.Sprintf("%s, %d more, %s", strings.Join(shown, ", "), last-len(shown), items[last])
}
