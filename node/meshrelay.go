package node

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/room"
	"github.com/selvedge-db/selvedge/internal/location/sets"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/store/replicated"
)

// A location can consist of several machines, but only their leader (the owner) is connected to the mesh, the network between locations.
// It holds one connection (stream) per peer location. To spread the load, the owner can have a follower machine run a fabric, as its
// delegate. That fabric still has to replicate, so the owner relays its frames:
//
//	outgoing: relayedStreams on the delegate -> owner -> peer
//	incoming: peer -> remoteRunner on the owner -> delegate

// meshStreams is the part of the transport that a fabric uses.
type meshStreams interface {
	Start() uint64 // the random number that identifies this start of the location
	Peers() []mesh.PeerStatus
	Send(peer string, f mesh.Frame) error
	SendBehind(peer string, f mesh.Frame, waiting int) error // like Send, but fails if more than waiting bytes are queued
}

// replicator is the location's interface to the replication of a fabric, which may run on another machine.
type replicator interface {
	Status() replication.Status
	FeatureLevel() uint32
	Await(context.Context, replication.Want) error
	Durable() // signals that more entries have become durable
	PeerUp(peer string)
	PeerDown(peer string)
	Frame(peer string, payload []byte)
	Close()
}

type meshEventKind byte

const (
	replicationFrame meshEventKind = iota
	roomFrame                      // a frame of the presence channels (rooms)
	peerUp
	peerDown
)

// meshEvent is a frame or a change of peer state that is relayed between machines. It is encoded as kind, class, peer, a zero
// byte, fabric, a zero byte and payload.
type meshEvent struct {
	kind         meshEventKind
	class        mesh.Class
	peer, fabric string
	payload      []byte
}

func (e meshEvent) encode() []byte {
	return slices.Concat([]byte{byte(e.kind), byte(e.class)}, []byte(e.peer), []byte{0}, []byte(e.fabric), []byte{0}, e.payload)
}

// decodeMeshEvent returns the zero event, which matches no fabric, if the data is malformed.
func decodeMeshEvent(data []byte) meshEvent {
	parts := bytes.SplitN(data[min(2, len(data)):], []byte{0}, 3)
	if len(parts) < 3 {
		return meshEvent{}
	}
	return meshEvent{meshEventKind(data[0]), mesh.Class(data[1]), string(parts[0]), string(parts[1]), parts[2]}
}

func (e meshEvent) frame() mesh.Frame {
	f := mesh.Frame{Fabric: e.fabric, Class: e.class, Payload: e.payload}
	if e.kind == roomFrame {
		f.Fabric = roomsPrefix + e.fabric
	}
	return f
}

// Beyond these backlogs, replication frames are dropped. The protocol recovers from the loss.
const (
	maxRelayedBytes  = 64 << 20
	maxRelayedFrames = 4096
)

func (e meshEvent) sendOn(conn *rpc.Conn) error {
	if e.mayBeDropped() && conn.Queued() > maxRelayedBytes {
		return mesh.ErrOverflow
	}
	return conn.Notify(topicMesh, e.encode())
}

// mayBeDropped reports whether a backlog may cost the event. Replication repeats its frames, and a publication arrives at most once.
func (e meshEvent) mayBeDropped() bool {
	return e.kind == replicationFrame || e.kind == roomFrame && room.IsPublication(e.payload)
}

// relayedStreams is the transport of a follower machine. It sends all frames through the owner.
type relayedStreams struct {
	owner *rpc.Conn
	start uint64
}

// Start implements meshStreams.
func (s relayedStreams) Start() uint64 { return s.start }

// Peers implements meshStreams. It lists none, because the owner tells each fabric of its peers.
func (relayedStreams) Peers() []mesh.PeerStatus { return nil }

// Send implements meshStreams.
func (s relayedStreams) Send(peer string, f mesh.Frame) error {
	return meshEvent{replicationFrame, f.Class, peer, f.Fabric, f.Payload}.sendOn(s.owner)
}

// SendBehind implements meshStreams for the frames of presence rooms. The owner applies the backlog limit.
func (s relayedStreams) SendBehind(peer string, f mesh.Frame, _ int) error {
	_, err := sendRoomsCall.Call(s.owner.Context(), s.owner, meshEvent{roomFrame, f.Class, peer, strings.TrimPrefix(f.Fabric, roomsPrefix), f.Payload})
	return err
}

// remoteRunner is a proxy for the replication of a fabric that runs on another machine. On the owner it forwards calls to that
// machine. On a follower it is a placeholder, and delegate is nil.
type remoteRunner struct {
	fabric   string
	delegate *followerLink
	passive  sets.Source       // in place of delegate, if another replica set serves the fabric
	grant    *replicated.Grant // the delegate's revocable permission to write the fabric
	status   atomic.Pointer[replication.Status]
	recalled atomic.Bool // the owner has begun to take the fabric back; see followerLink.poll
}

// Status implements replicator with the last report.
func (r *remoteRunner) Status() replication.Status {
	return *cmp.Or(r.status.Load(), new(replication.Status))
}

// FeatureLevel implements replicator.
func (r *remoteRunner) FeatureLevel() uint32 {
	if status := r.status.Load(); status != nil {
		return status.Feature
	}
	return 0
}

// Await implements replicator.
func (r *remoteRunner) Await(ctx context.Context, w replication.Want) error {
	if r.passive != nil {
		return r.passive.Await(ctx, w)
	}
	if r.delegate == nil {
		return errNotDelegated
	}
	_, err := rpc.CallJSON[any](ctx, r.delegate.conn, callAwait, awaitRequest{r.fabric, w})
	if err != nil {
		return api.Fail(api.DeadlineExceeded, "other locations have not answered: %v", err)
	}
	return nil
}

var errNotDelegated = errors.New("the fabric does not run on that machine")

// PeerUp implements replicator.
func (r *remoteRunner) PeerUp(peer string) { r.relay(meshEvent{kind: peerUp, peer: peer}) }

// PeerDown implements replicator.
func (r *remoteRunner) PeerDown(peer string) { r.relay(meshEvent{kind: peerDown, peer: peer}) }

// Frame implements replicator.
func (r *remoteRunner) Frame(peer string, payload []byte) {
	r.relay(meshEvent{kind: replicationFrame, peer: peer, payload: payload})
}

// Durable implements replicator. There is nothing to relay: the delegate itself sees the progress of the system fabric (users and
// roles), for which the entries of other fabrics may wait.
func (*remoteRunner) Durable() {}

// Close implements replicator. The delegate closes its runner when it releases the fabric.
func (*remoteRunner) Close() {}

func (r *remoteRunner) relay(e meshEvent) {
	e.fabric = r.fabric
	_ = e.sendOn(r.delegate.conn) // a closed connection ends the delegation
}
