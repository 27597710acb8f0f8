package mqtt

import (
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/mqttstore"
)

// Once a shared message with QoS 0 or 2 may have been sent to one client, no other may receive it, even after a crash. So the session claims it
// first: it commits the acknowledgement to the group. A persistent session stores a message with QoS 2 in that commit. Other messages are
// not stored, so a session claims only those that it is about to write, and the rest returns to the group when it ends.

// claimForSession moves messages from their groups to a persistent session.
func (s *sender) claimForSession(list []*flight) error {
	claimed, err := s.transfer(list, s.progress(true))
	if claimed {
		s.flights.mustSave = false
	}
	return err
}

// claim takes the unclaimed ones of some flights from their groups.
func (s *sender) claim(list []*flight) (err error) {
	if list = slices.DeleteFunc(slices.Clone(list), func(f *flight) bool { return !f.unclaimed || f.group == nil }); len(list) > 0 {
		_, err = s.transfer(list, nil)
	}
	return err
}

// transfer acknowledges the messages of flights to their groups, in one commit with progress. If that fails, they are not sent.
func (s *sender) transfer(list []*flight, progress *mqttstore.Progress) (claimed bool, _ error) {
	messages := make([]*mqttstore.GroupMessage, len(list))
	for i, f := range list {
		messages[i], f.group, f.unclaimed = f.group, nil, false
	}
	err := s.stored.TransferFromGroups(progress, messages)
	if err == nil {
		return true, nil
	}
	for _, f := range list {
		if f.claimFailed = true; !f.Sent { // a relayed one keeps its id until the connection discards it, which would end the id's next flight
			s.flights.finish(f)
		}
	}
	// A message timed out and went to another consumer, or another location now delivers that partition of the group's messages.
	if api.AsError(err).Code == api.MessageNotHeld {
		return false, nil
	}
	return false, err
}

// unblock prepares the first unsent flight for writing, with the others of its scope that fit into the window.
func (s *sender) unblock(first *flight) error {
	if err := s.session.checkMaySend(); err != nil { // a claim would lose the messages
		return err
	}
	var next []*flight
	free := s.flights.freeSlots()
	for _, f := range s.flights.unsent {
		if f.QoS > 0 && !f.done && !f.Released && !f.received {
			if free--; free < 0 {
				break
			}
		}
		if f.part == first.part {
			next = append(next, f)
		}
	}
	if first.part != nil {
		return s.recheck(first.part, next)
	}
	return s.claim(next)
}
