package mqtt

import "strings"

// filterNode is a node in a tree of topic filters, with one level of a filter on each edge.
type filterNode struct {
	children map[string]*filterNode
	feeds    map[*feed]bool // the clients' stream readers whose filter ends at this node
}

// set adds or removes a feed's filter below this node, and reports whether the node is now empty.
func (n *filterNode) set(path []string, f *feed, add bool) (empty bool) {
	switch {
	case len(path) > 0 && n.children[path[0]] == nil && !add:
	case len(path) > 0:
		if n.children == nil {
			n.children = map[string]*filterNode{}
		}
		if n.children[path[0]] == nil {
			n.children[path[0]] = &filterNode{}
		}
		if n.children[path[0]].set(path[1:], f, add) {
			delete(n.children, path[0])
		}
	case add:
		if n.feeds == nil {
			n.feeds = map[*feed]bool{}
		}
		n.feeds[f] = true
	default:
		delete(n.feeds, f)
	}
	return len(n.children) == 0 && len(n.feeds) == 0
}

// visit finds the feeds whose filters match a topic. It may find a feed more than once. topic holds the levels that remain, and
// hasLevels is false when none does, because an empty string is a valid level.
func (n *filterNode) visit(topic string, hasLevels, atRoot bool, found func(*feed)) {
	wildcards := !atRoot || !strings.HasPrefix(topic, "$") // in MQTT a leading wildcard does not match topics such as $SYS
	if all := n.children["#"]; all != nil && wildcards {
		for f := range all.feeds {
			found(f)
		}
	}
	if !hasLevels {
		for f := range n.feeds {
			found(f)
		}
		return
	}
	name, rest, hasLevels := strings.Cut(topic, "/")
	if next := n.children[name]; next != nil {
		next.visit(rest, hasLevels, false, found)
	}
	if next := n.children["+"]; next != nil && wildcards {
		next.visit(rest, hasLevels, false, found)
	}
}
