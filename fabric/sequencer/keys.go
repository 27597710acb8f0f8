package sequencer

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/keyindex"
)

// KeyChanges is what one commit does to the documents of Redis keys.
type KeyChanges struct {
	Stamp   clock.Stamp
	Changes []keyindex.Change
}

func (m *Machine) addKeyChanges(changes []keyindex.Change, stamp clock.Stamp) {
	if len(changes) == 0 {
		return
	}
	m.keyChanges = append(m.keyChanges, KeyChanges{stamp, changes})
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

// TakeKeyChanges returns those of the open group, for its caller to update the index of keys before Seal.
func (m *Machine) TakeKeyChanges() []KeyChanges {
	changes := m.keyChanges
	m.keyChanges = nil
	return changes
}
