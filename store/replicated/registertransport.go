package replicated

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"
)

// Message is a request or a reply between the members of a Register.
type Message struct {
	Kind     string          `json:"kind,omitempty"`
	Body     json.RawMessage `json:"body"`
	Snapshot []byte          `json:"snapshot,omitempty"`
}

// The kinds of requests.
const (
	appendMessage   = "append"
	preVoteMessage  = "pre-vote"
	voteMessage     = "vote"
	snapshotMessage = "snapshot"
)

// Receive answers the request of another member.
func (r *Register) Receive(ctx context.Context, m Message) (Message, error) {
	var request any
	switch m.Kind {
	case appendMessage:
		request = new(raft.AppendEntriesRequest)
	case preVoteMessage:
		request = new(raft.RequestPreVoteRequest)
	case voteMessage:
		request = new(raft.RequestVoteRequest)
	case snapshotMessage:
		request = new(raft.InstallSnapshotRequest)
	default:
		return Message{}, fmt.Errorf("a register has no message %q", m.Kind)
	}
	if err := json.Unmarshal(m.Body, request); err != nil {
		return Message{}, err
	}
	replies := make(chan raft.RPCResponse, 1)
	for calls := r.calls; ; calls = nil {
		select {
		case calls <- raft.RPC{Command: request, Reader: bytes.NewReader(m.Snapshot), RespChan: replies}:
		case reply := <-replies:
			body, err := json.Marshal(reply.Response)
			if err = cmp.Or(r.Err(), reply.Error, err); err != nil { // a stopped member has only pretended to store its term
				return Message{}, err
			}
			return Message{Body: body}, nil
		case <-ctx.Done():
			return Message{}, context.Cause(ctx)
		case <-r.ctx.Done():
			return Message{}, r.Err()
		}
	}
}

// registerTransport implements raft.Transport with RegisterConfig.Send. The address of a member is its ID.
type registerTransport struct{ register *Register }

func (t registerTransport) call(to raft.ServerID, m Message, request, reply any) (err error) {
	r := t.register
	if m.Body, err = json.Marshal(request); err != nil || r.Err() != nil {
		return cmp.Or(err, r.Err())
	}
	ctx, cancel := context.WithTimeout(r.ctx, r.cfg.Timeout)
	defer cancel()
	if m, err = r.cfg.Send(ctx, string(to), m); err != nil {
		return err
	}
	return json.Unmarshal(m.Body, reply)
}

// AppendEntries implements raft.Transport.
func (t registerTransport) AppendEntries(to raft.ServerID, _ raft.ServerAddress, request *raft.AppendEntriesRequest, reply *raft.AppendEntriesResponse) error {
	limitCommitIndex(request)
	return t.call(to, Message{Kind: appendMessage}, request, reply)
}

// RequestPreVote implements raft.WithPreVote.
func (t registerTransport) RequestPreVote(to raft.ServerID, _ raft.ServerAddress, request *raft.RequestPreVoteRequest, reply *raft.RequestPreVoteResponse) error {
	return t.call(to, Message{Kind: preVoteMessage}, request, reply)
}

// RequestVote implements raft.Transport.
func (t registerTransport) RequestVote(to raft.ServerID, _ raft.ServerAddress, request *raft.RequestVoteRequest, reply *raft.RequestVoteResponse) error {
	return t.call(to, Message{Kind: voteMessage}, request, reply)
}

// InstallSnapshot implements raft.Transport.
func (t registerTransport) InstallSnapshot(to raft.ServerID, _ raft.ServerAddress, request *raft.InstallSnapshotRequest, reply *raft.InstallSnapshotResponse, from io.Reader) error {
	data, err := io.ReadAll(from)
	if err != nil {
		return err
	}
	return t.call(to, Message{Kind: snapshotMessage, Snapshot: data}, request, reply)
}

// AppendEntriesPipeline implements raft.Transport.
func (registerTransport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// TimeoutNow implements raft.Transport. A Register never transfers its leadership.
func (registerTransport) TimeoutNow(raft.ServerID, raft.ServerAddress, *raft.TimeoutNowRequest, *raft.TimeoutNowResponse) error {
	return errors.ErrUnsupported
}

// SetHeartbeatHandler declines raft's handler, for the reason that transport.SetHeartbeatHandler gives.
func (registerTransport) SetHeartbeatHandler(func(raft.RPC)) {}

// Consumer implements raft.Transport.
func (t registerTransport) Consumer() <-chan raft.RPC { return t.register.calls }

// LocalAddr implements raft.Transport.
func (t registerTransport) LocalAddr() raft.ServerAddress {
	return raft.ServerAddress(t.register.cfg.Self)
}

// EncodePeer implements raft.Transport.
func (registerTransport) EncodePeer(_ raft.ServerID, address raft.ServerAddress) []byte {
	return []byte(address)
}

// DecodePeer implements raft.Transport.
func (registerTransport) DecodePeer(peer []byte) raft.ServerAddress { return raft.ServerAddress(peer) }
