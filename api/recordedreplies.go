package api

import (
	"context"

	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/rows"
)

// Some keyed requests have no commit of their own that could store their key: the writes inside an interactive transaction, and
// operations that take several commits, such as a truncation. For these the gateway's reply is recorded. Their key counts together with
// their content, so another request with the same key runs.

// RecordedReply is a successful reply as the gateway has encoded it.
type RecordedReply struct {
	Status int               `json:"status"`
	Header map[string]string `json:"header,omitempty"`
	Body   string            `json:"body"`
}

// txReplies holds the replies to the keyed writes of an open transaction.
type txReplies struct {
	byKey map[string]*RecordedReply // nil for a reply that was too large
	bytes int
}

// maxTxReplyBytes limits the replies that one open transaction holds.
const maxTxReplyBytes = 16 << 20

// RecordsReply reports whether the gateway must run the request's handler through RunOnce.
func (r *Request) RecordsReply() bool {
	op, c := r.Operation, r.Call
	return c.Idempotency != "" && op.Retry == operation.Keyed && r.Placement == nil && (c.joined != nil || op.KeyRecord != operation.WithWrites)
}

// RunOnce returns the reply to an earlier request with the same key and content. If there is none, it runs handle, which must pass its
// reply to record before it calls Confirm.
func (r *Request) RunOnce(ctx context.Context, content string, handle func(record func(*RecordedReply) error) error) (*RecordedReply, error) {
	s, c := r.service, r.Call
	key := NewReplyKey(c, content, "")
	if c.joined != nil {
		return r.runOnceInTransaction(key.ID, handle)
	}
	unlock, err := s.Compute.DeployLocks.Lock(ctx, c.Work(), c.Fabric, "request", key.ID)
	if err != nil {
		return nil, AsError(err)
	}
	defer unlock()
	if first, err := findReply[RecordedReply](ctx, c, key); first != nil || err != nil {
		return first, err
	}
	if r.Operation.KeyRecord == operation.Beforehand {
		if err := s.claimKey(ctx, c, NewReplyKey(c, "begun "+content, "")); err != nil {
			return nil, err
		}
	}
	c.Idempotency = "" // the commits of the handler may differ between attempts
	return nil, handle(func(reply *RecordedReply) error {
		detached, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.limits.DeadlineMax) // a client that has left needs the record most
		defer cancel()
		if err := s.commitReply(detached, c, key, reply); err != nil {
			e := *AsError(err)
			e.InDoubt = true
			return e.WithAdvice(false, "The request has taken effect, but its key could not be stored. Do not repeat it.")
		}
		return nil
	})
}

// claimKey records that a request has begun, and refuses one that had begun before.
func (s *Service) claimKey(ctx context.Context, c *Call, key ReplyKey) error {
	begun, err := c.findCommit(ctx, key.recordKey())
	if err != nil {
		return err
	}
	if begun {
		return Fail(IdempotencyReused, "the first request with this key failed or was interrupted").WithHelp("Check whether it has taken effect. If not, send it with a new key.")
	}
	return s.commitReply(ctx, c, key, nil)
}

func (s *Service) commitReply(ctx context.Context, c *Call, key ReplyKey, reply *RecordedReply) error {
	if err := reserved.Ensure(ctx, c.Fabric, reserved.FunctionReplies); err != nil {
		return err
	}
	_, err := s.atomically(ctx, c, rows.CommitOptions{}, func(j *joined) error { return storeReply(key, j.state.Tx(), reply, s.Now()) })
	return err
}

func (r *Request) runOnceInTransaction(key string, handle func(func(*RecordedReply) error) error) (*RecordedReply, error) {
	j := r.Call.joined
	if first, repeated := j.replies.byKey[key]; repeated && j.doomed == "" {
		if first == nil {
			return nil, Fail(IdempotencyReused, "the transaction already has the writes of a request with this key, whose reply was not kept").
				WithHelp("Continue the transaction, and use a new key for each new request.")
		}
		return first, nil
	}
	return nil, handle(func(reply *RecordedReply) error {
		if r.Operation.Class == operation.Queries && !r.Call.queryWrites {
			return nil
		}
		if j.replies.byKey == nil {
			j.replies.byKey = map[string]*RecordedReply{}
		}
		j.replies.byKey[key] = nil
		if reply != nil && j.replies.bytes+len(reply.Body) <= maxTxReplyBytes {
			j.replies.byKey[key] = reply
			j.replies.bytes += len(reply.Body)
		}
		return nil
	})
}
