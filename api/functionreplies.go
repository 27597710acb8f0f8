package api

import (
	"crypto/sha256"
	"encoding/hex"

	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// functionReply is the stored result of a call with an idempotency key. The transaction of the call writes it, so a call that is repeated after
// its answer was lost does nothing again. The key is empty for calls without one.
type functionReply struct{ key, event string }

// replyMost is how many bytes of a result are kept.
const replyMost = 256 << 10

func replyOfFunction(c *Call, fn *Deployment, event []byte) functionReply {
	if c.Idempotency == "" {
		return functionReply{}
	}
	hash := func(text string) string {
		sum := sha256.Sum256([]byte(text))
		return hex.EncodeToString(sum[:16])
	}
	return functionReply{key: hash(c.Idempotency), event: hash(fn.Name + " " + string(event))}
}

// find gives the result of the first call, nil when this is the first.
func (r functionReply) find(c *Call) ([]byte, error) {
	if r.key == "" {
		return nil, nil
	}
	doc, found, err := c.joined.state.Tx().View().Get(function.Replies, r.key)
	if err != nil || !found {
		return nil, err
	}
	content, err := doc.Value()
	if err != nil {
		return nil, err
	}
	if of, _ := content.Get("event"); of.Str() != r.event {
		return nil, Fail(IdempotencyReused, "the first call with this key was of another function or action, or had another event or other params")
	}
	result, kept := content.Get("result")
	if !kept {
		return nil, Fail(IdempotencyReused, "the transaction with this key is committed, but its result had more than %d bytes and was not kept: read the data instead", replyMost)
	}
	return value.AppendJSON([]byte{}, result), nil
}

// keep adds the result to the transaction.
func (r functionReply) keep(c *Call, result []byte, nowMs int64) error {
	if r.key == "" {
		return nil
	}
	if len(result) > replyMost {
		return Fail(FunctionFailed, "the result has %d bytes: in a call with an Idempotency-Key, which keeps it, at most %d are possible", len(result), replyMost)
	}
	content, err := value.Parse(result, value.DefaultLimits)
	if err != nil {
		return Fail(FunctionFailed, "the result cannot be kept for a repeated call: %v", err)
	}
	return r.store(c, &content, nowMs)
}

// store records the call in the transaction. result is nil when it is too large to keep.
func (r functionReply) store(c *Call, result *value.Value, nowMs int64) error {
	if r.key == "" {
		return nil
	}
	doc := value.Object(value.Member{Name: "event", Value: value.String(r.event)}, value.Member{Name: "expireAt", Value: value.Int((nowMs + fabric.IdempotencyWindowMs) / 1000)})
	if result != nil {
		doc = doc.With("result", *result)
	}
	_, err := c.joined.state.Tx().Write(fabric.NewWrite(fabric.Insert, function.Replies, r.key, doc))
	if fabric.CodeOf(err) == fabric.KeyExists { // it has expired, and is removed soon
		return Fail(WriteConflict, "the call with this idempotency key has just expired")
	}
	return err
}
