package testplanet

import (
	"slices"

	"github.com/selvedge-db/selvedge/node/machine"
)

// Peers returns the other machines of a machine's set, beginning with the one that was defined after it.
func (p *Planet) Peers(name string) []string {
	own := p.Machine(name).Config
	var set []string
	for _, m := range p.Find(own.Location.Name + "/" + own.Machine.Set) {
		set = append(set, m.Name)
	}
	at := slices.Index(set, name)
	return slices.Concat(set[at+1:], set[:at])
}

// Ready reports whether a machine tells clients that it is ready.
func (p *Planet) Ready(name string) bool {
	c := p.Client(name, "")
	defer c.CloseIdle()
	return c.Ready(p.Ctx()) == nil
}

// Owner waits until a machine with one of the prefixes owns its set and is ready, and returns its name.
func (p *Planet) Owner(prefixes ...string) (name string) {
	p.Helper()
	p.Await("a machine owns its set", func() bool {
		for _, prefix := range prefixes {
			for _, m := range p.Find(prefix) {
				if name = m.Name; m.isOwner() && p.Ready(name) {
					return true
				}
			}
		}
		return false
	})
	return name
}

func (m *Machine) isOwner() bool {
	return m.Running != nil && slices.ContainsFunc(m.Running.Members().List(), func(s machine.Status) bool {
		return s.Name == m.Config.Machine.Name && s.State == machine.StateOwner
	})
}

// MakeOwner drains the running peers of a machine until it owns their set, and then lets them serve again.
func (p *Planet) MakeOwner(name string) {
	p.Helper()
	p.Await("the next owner is ready", func() bool { return p.Ready(name) })
	peers := slices.DeleteFunc(p.Peers(name), func(peer string) bool { return p.Machine(peer).Running == nil })
	for _, peer := range peers {
		p.Eventually(func() error {
			owner := p.Machine(p.Owner(append([]string{name}, peers...)...))
			return owner.Running.Members().Drain(p.Ctx(), p.Machine(peer).Config.Machine.Name)
		})
	}
	members := p.Machine(p.Owner(name)).Running.Members()
	for _, peer := range peers {
		p.Must(members.Add(p.Ctx(), p.Machine(peer).Config.Machine.Name))
	}
}
