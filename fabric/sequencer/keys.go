package sequencer

import "github.com/selvedge-db/selvedge/fabric/keyindex"

func (m *Machine) addKeyChanges(changes []keyindex.Change) {
	if len(changes) == 0 {
		return
	}
	m.keyChanges = append(m.keyChanges, changes)
	for i := range changes {
		c := &changes[i]
		if i == 0 || c.Collection != changes[i-1].Collection {
			m.recent.wrote(keyindex.CollectionGuard(c.Collection), m.number)
		} else if c.Key == changes[i-1].Key {
			continue
		}
		m.recent.wrote(keyindex.Guard(c.Collection, c.Key), m.number)
	}
}

// HasKeyChanges reports whether the open group changes Redis keys, which their index does not show yet.
func (m *Machine) HasKeyChanges() bool { return len(m.keyChanges) > 0 }

// TakeKeyChanges returns what each commit of the open group does to Redis keys, for the caller to update their index before Seal.
func (m *Machine) TakeKeyChanges() [][]keyindex.Change {
	changes := m.keyChanges
	m.keyChanges = nil
	return changes
}
