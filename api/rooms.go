package api

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/compute/gathering"
	"github.com/selvedge-db/selvedge/compute/room"
	"github.com/selvedge-db/selvedge/value"
)

// Rooms has the verbs of rooms: who is connected to one, and messages to them that are not stored. A room belongs to a stream, has
// its rights, and is there as long as somebody is in it. The rooms of local streams are local.
type Rooms struct{ service *Service }

// RoomsOf gives the verbs of rooms of a location.
func RoomsOf(s *Service) Rooms { return Rooms{s} }

// Limits of rooms.
const (
	roomName    = 256
	roomData    = 4 << 10
	roomMessage = 64 << 10
)

// find gives the rooms of the fabric, and the key of the room in them.
func (r Rooms) find(c *Call, stream, name string, right policy.Right) (in *gathering.Rooms, key string, alone bool, err error) {
	if name == "" || len(name) > roomName {
		return nil, "", false, Fail(BadParameter, "the name of a room has 1 to %d bytes, this one %d", roomName, len(name))
	}
	v, of, err := streamFor(c, stream, right)
	if err != nil {
		return nil, "", false, err
	}
	shut(v)
	in, err = r.service.rooms(c.Tenant, c.FabricName)
	return in, stream + "/" + name, of.Local, orNil(err)
}

// Guests lists those in a room, at all locations that can be reached.
func (r Rooms) Guests(c *Call, stream, name string) ([]room.Guest, error) {
	in, key, _, err := r.find(c, stream, name, policy.Read)
	if err != nil {
		return nil, err
	}
	return in.Guests(key), nil
}

// Say passes a message on to all in a room but the guest that it is from, which may be empty.
func (r Rooms) Say(c *Call, stream, name, from string, message value.Value) error {
	in, key, alone, err := r.find(c, stream, name, policy.Write)
	if err != nil {
		return err
	}
	text := value.AppendJSON(nil, message)
	if len(text) > roomMessage {
		return Fail(BodyTooLarge, "the message has %d bytes; one to a room has at most %d. Publish longer ones to the stream", len(text), roomMessage)
	}
	in.Say(key, from, text, alone)
	return nil
}

// RoomGuest is a caller in a room.
type RoomGuest struct {
	*gathering.Guest
}

// Enter makes the caller a guest until Leave. Others see the data, so giving some needs the right to write.
func (r Rooms) Enter(c *Call, stream, name string, data value.Value) (RoomGuest, error) {
	in, key, alone, err := r.find(c, stream, name, policy.Read)
	if err == nil && !data.IsNull() {
		_, _, _, err = r.find(c, stream, name, policy.Write)
	}
	if err != nil {
		return RoomGuest{}, err
	}
	text, err := guestData(data)
	if err != nil {
		return RoomGuest{}, err
	}
	g, err := in.Enter(key, text, alone)
	return RoomGuest{g}, roomError(err)
}

// Change replaces the data that others see of a guest.
func (r Rooms) Change(c *Call, stream, name string, g RoomGuest, data value.Value) error {
	if _, _, _, err := r.find(c, stream, name, policy.Write); err != nil {
		return err
	}
	text, err := guestData(data)
	if err != nil {
		return err
	}
	return roomError(g.Guest.Change(text))
}

// Next waits for what the guest is told, as JSON text.
func (g RoomGuest) Next(ctx context.Context) ([]byte, error) {
	text, err := g.Guest.Next(ctx)
	return text, roomError(err)
}

func guestData(data value.Value) (json.RawMessage, error) {
	if data.IsNull() {
		return nil, nil
	}
	text := value.AppendJSON(nil, data)
	if len(text) > roomData {
		return nil, Fail(BodyTooLarge, "the data of a guest has %d bytes; at most %d are possible", len(text), roomData)
	}
	return text, nil
}

func roomError(err error) error {
	switch {
	case errors.Is(err, gathering.ErrFull):
		return Fail(Overloaded, "%v: come back when others have left, or go to another location", err)
	case errors.Is(err, gathering.ErrClosed):
		return Fail(FabricNotFound, "%v", err)
	}
	return err
}
