package testnet

import "slices"

// Drop discards all data between the hosts with one prefix and those with another. Unlike with Cut, no sender is told: its calls
// time out. heal breaks the connections between them, whose data may have gaps.
func (n *Network) Drop(a, b string) (heal func()) {
	r := &rule{a: a, b: b, drop: true}
	remove := n.add(r)
	return func() {
		n.reset(func(c *conn) bool { return r.covers(c.host, c.peer) })
		remove()
	}
}

func (n *Network) drops(x, y string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.ContainsFunc(n.rules, func(r *rule) bool { return r.drop && r.covers(x, y) })
}
