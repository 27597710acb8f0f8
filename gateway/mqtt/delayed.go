package mqtt

import "github.com/selvedge-db/selvedge/api/mqttstore"

// delay parks a message that is not due yet: it stores a copy with the session. If the session's table of parked messages is
// full, it keeps a reference in d.deferred instead. f is the client's reader of the message's stream.
func (d *dispatcher) delay(f *feed, m *message) {
	if !d.record.Parked.Add(&f.stream, &m.Message) {
		d.deferred = append(d.deferred, mqttstore.Deferral{Ref: m.Ref, Due: m.Due})
	}
	d.flights.mustSave = true
}

// dispatchParked moves the parked messages that are due to the queue of outgoing messages (d.flights).
func (d *dispatcher) dispatchParked() error {
	// Two byte limits apply besides the queue's own: on the message copies in flight, and on uncommitted changes to the parked table.
	hasRoom := func() bool { return !d.flights.full() && d.flights.hasCopyCapacity() && !d.record.Parked.Full() }
	for _, f := range d.feeds {
		if due, found := d.record.Parked.NextDue(f.stream.ID); !found || due > d.now || !hasRoom() {
			continue
		}
		d.flights.mustSave = true
		// Due messages that no longer match a subscription are dropped.
		err := d.record.UnparkDue(&f.stream, d.now, func(stored *mqttstore.Message) bool {
			if delivery := d.match(f, newMessage(stored, topicOf(f.stream.Name, string(stored.Key)))); delivery != nil {
				d.flights.add(delivery)
			}
			return hasRoom()
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// firstDue returns the earliest due time of a delayed message, in Unix milliseconds. Parked messages count only while the
// in-flight window o has room for their copies.
func (s *sources) firstDue(o *flights) (due int64, found bool) {
	for _, d := range s.deferred {
		if !found || d.Due < due {
			due, found = d.Due, true
		}
	}
	for _, f := range s.feeds {
		if at, ok := s.record.Parked.NextDue(f.stream.ID); ok && o.hasCopyCapacity() && (!found || at < due) {
			due, found = at, true
		}
	}
	return due, found
}
