package http

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/api/rooms"
	"github.com/selvedge-db/selvedge/value"
)

// listGuests answers GET /streams/S/rooms/R. A room is a presence and broadcast channel, and its guests are the connected clients.
func (q *request) listGuests() error {
	guests, err := rooms.Of(q.server.service).Guests(&q.call, q.path.at(1), q.path.at(3))
	if err != nil {
		return err
	}
	text, err := json.Marshal(guests)
	if err != nil {
		return err
	}
	list, err := value.Parse(text, value.DefaultLimits)
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, list)
}

// sayInRoom answers POST /streams/S/rooms/R: it broadcasts the body to all guests of the room.
func (q *request) sayInRoom() error {
	message, err := q.json()
	if err != nil {
		return err
	}
	if err := rooms.Of(q.server.service).Broadcast(&q.call, q.path.at(1), q.path.at(3), "", message); err != nil {
		return err
	}
	return q.ok(http.StatusAccepted)
}

// enterRoom answers the WebSocket at /streams/S/rooms/R/enter. The caller is in the room until it closes.
func (q *request) enterRoom() error {
	if err := q.requireUpgrade(); err != nil {
		return err
	}
	var data value.Value
	if text := q.query.get("data"); text != "" {
		var err error
		if data, err = value.Parse([]byte(text), value.DefaultLimits); err != nil {
			return api.Fail(api.BadParameter, "data is not valid JSON: %v", err)
		}
	}
	heartbeats, err := q.query.flag("heartbeat", false)
	if err != nil {
		return err
	}
	roomService := rooms.Of(q.server.service)
	guest, err := roomService.Enter(&q.call, q.path.at(1), q.path.at(3), data)
	if err != nil {
		return err
	}
	defer guest.Leave()
	f, stop := watch(q, guest) // f reads the messages for this guest
	defer stop()
	r, err := q.openSocket(q.w)
	if err != nil {
		return nil
	}
	defer r.close()
	refused := make(chan error, 1)
	f.ctx, _ = r.readFrames(f.ctx, maxRoomFrameBytes, func(text []byte) error {
		err := q.handleRoomFrame(f.ctx, guest, text)
		if err != nil {
			refused <- err
		}
		return err
	})
	err = q.serveRoom(f, r, heartbeats)
	select {
	case err = <-refused:
	default:
	}
	return q.endSocket(r.socket, err)
}

// serveRoom sends the room's messages to a guest until the connection ends or one of the guest's frames is refused.
func (q *request) serveRoom(f *follower[[]byte], r *socketClient, heartbeats bool) error {
	for {
		got, err := f.next() // got is false when a heartbeat is due
		text := f.message
		switch {
		case err != nil:
			return err
		case !got && heartbeats: // browsers do not show pings to pages
			text = []byte("{}")
		case !got:
			r.ping(f.ctx)
			continue
		}
		if err := q.sendText(f.ctx, r, text); err != nil {
			return err
		}
	}
}

const maxRoomFrameBytes = 128 << 10 // the largest frame that a guest may send

// handleRoomFrame handles a frame from a guest, which has a message, new data or both.
func (q *request) handleRoomFrame(ctx context.Context, guest rooms.Guest, text []byte) error {
	frame, err := value.Parse(text, value.DefaultLimits)
	if err != nil {
		return api.AsError(err)
	}
	message, hasMessage := frame.Get("message")
	data, hasData := frame.Get("data")
	if !hasMessage && !hasData {
		return api.Fail(api.BadParameter, "want an object with message or data")
	}
	roomService := rooms.Of(q.server.service)
	return q.socketWrite(ctx, func(_ context.Context, r *api.Request) error {
		if hasData {
			if err := roomService.SetGuestData(r.Call, q.path.at(1), q.path.at(3), guest, data); err != nil || !hasMessage {
				return err
			}
		}
		// The broadcast is authorized and audited as an operation of its own.
		return r.DoNested(operation.Find("sayInRoom"), q.path.at(1), func() error {
			return roomService.Broadcast(r.Call, q.path.at(1), q.path.at(3), guest.ID, message)
		})
	})
}
