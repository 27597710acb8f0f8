package room

import "github.com/selvedge-db/selvedge/clock"

// KeyEvents has keyspace events of one commit in a database of Redis.
type KeyEvents struct {
	Database int         `json:"db"`
	Commit   clock.Stamp `json:"commit"`            // zero if it has written nothing
	Keyspace bool        `json:"keyspace,omitzero"` // they appear on the channels of their keys
	Keyevent bool        `json:"keyevent,omitzero"` // they appear on the channels of their names
	Events   []KeyEvent  `json:"list"`
}

// KeyEvent says what has happened to a key.
type KeyEvent struct {
	Name string `json:"name"`
	Key  []byte `json:"key"`
	// ExpiredMs identifies an expiry that several locations may report. It is 0 for all other events.
	ExpiredMs int64 `json:"expired,omitzero"`
}

// PublishEvents sends events to all reachable locations.
func (m *Machine) PublishEvents(events *KeyEvents) (r Result) {
	m.send(&r, &frame{KeyEvents: events}, nil)
	return r
}
