// Package rooms implements the operations on rooms (presence channels). Package presence shares their client lists between locations.
package rooms

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/presence"
	"github.com/selvedge-db/selvedge/compute/room"
	"github.com/selvedge-db/selvedge/value"
)

// Verbs implements the operations on rooms, which list their connected clients (guests) and relay messages without storing
// them. A room belongs to a stream, uses that stream's permissions, and exists while it has guests. The rooms of a local (unreplicated)
// stream are not shared with other locations.
type Verbs struct{ service *api.Service }

// Of returns the room operations of a service.
func Of(s *api.Service) Verbs { return Verbs{s} }

// Limits of rooms, in bytes.
const (
	maxRoomNameBytes    = 256
	maxGuestDataBytes   = 4 << 10
	maxRoomMessageBytes = 64 << 10
)

// find checks a right on the stream, and returns the rooms of the fabric and the key of the room.
func (r Verbs) find(c *api.Call, stream, name string, right policy.Right) (rooms *presence.Rooms, key string, local bool, err error) {
	if name == "" || len(name) > maxRoomNameBytes {
		return nil, "", false, api.Fail(api.BadParameter, "the name of a room must have 1 to %d bytes, not %d", maxRoomNameBytes, len(name))
	}
	rooms, local, err = api.StreamsOf(r.service).Rooms(c, stream, right)
	return rooms, api.LastingName(c.Fabric, stream) + "/" + name, local, err
}

// Guests lists the guests of a room at all reachable locations.
func (r Verbs) Guests(c *api.Call, stream, name string) ([]room.Guest, error) {
	rooms, key, _, err := r.find(c, stream, name, policy.Read)
	if err != nil {
		return nil, err
	}
	return rooms.Guests(key), nil
}

// Broadcast sends a message to all guests of a room except the guest from, which may be empty.
func (r Verbs) Broadcast(c *api.Call, stream, name, from string, message value.Value) error {
	rooms, key, local, err := r.find(c, stream, name, policy.Write)
	if err != nil {
		return err
	}
	text := value.AppendJSON(nil, message)
	if len(text) > maxRoomMessageBytes {
		return api.Fail(api.BodyTooLarge, "the message has %d bytes; a room takes at most %d. Publish it to the stream", len(text), maxRoomMessageBytes).
			WithTitle("message too large").WithHelp("Send a smaller message, or publish it to the stream.")
	}
	rooms.Broadcast(key, from, text, local)
	return nil
}

// Guest is a caller in a room.
type Guest struct {
	*presence.Guest
}

// Enter makes the caller a guest until Leave. Other guests see the data, so setting any needs the right to write.
func (r Verbs) Enter(c *api.Call, stream, name string, data value.Value) (Guest, error) {
	rooms, key, local, err := r.find(c, stream, name, policy.Read)
	if err == nil && !data.IsNull() {
		_, _, _, err = r.find(c, stream, name, policy.Write)
	}
	if err != nil {
		return Guest{}, err
	}
	text, err := encodeGuestData(data)
	if err != nil {
		return Guest{}, err
	}
	g, err := rooms.Enter(key, text, local)
	return Guest{g}, roomError(err)
}

// SetGuestData replaces the data that others see of a guest.
func (r Verbs) SetGuestData(c *api.Call, stream, name string, g Guest, data value.Value) error {
	if _, _, _, err := r.find(c, stream, name, policy.Write); err != nil {
		return err
	}
	text, err := encodeGuestData(data)
	if err != nil {
		return err
	}
	return roomError(g.Guest.Change(text))
}

// Next waits for the next event of the guest, as JSON text.
func (g Guest) Next(ctx context.Context) ([]byte, error) {
	text, err := g.Guest.Next(ctx)
	return text, roomError(err)
}

func encodeGuestData(data value.Value) (json.RawMessage, error) {
	if data.IsNull() {
		return nil, nil
	}
	text := value.AppendJSON(nil, data)
	if len(text) > maxGuestDataBytes {
		return nil, api.Fail(api.BodyTooLarge, "the data of a guest has %d bytes; at most %d are possible", len(text), maxGuestDataBytes).
			WithTitle("guest data too large").WithHelp("Give the guest less data.")
	}
	return text, nil
}

func roomError(err error) error {
	switch {
	case errors.Is(err, presence.ErrFull):
		return api.Fail(api.Overloaded, "%v: retry after other guests leave, or connect to another location", err)
	case errors.Is(err, presence.ErrClosed):
		return api.Fail(api.FabricNotFound, "%v", err)
	}
	return err
}
