package functions

import (
	"crypto/sha256"
	"encoding/hex"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// idempotentCall identifies the stored result of a call with an idempotency key. The transaction of the call writes that result, so a repeat
// after a lost reply has no effect. Both fields are hashes, and empty for a call without an idempotency key.
type idempotentCall struct{ keyHash, eventHash string }

// maxReplyBytes limits a stored result.
const maxReplyBytes = 256 << 10

func idempotentCallOf(c *api.Call, fn *Deployment, event []byte) idempotentCall {
	if c.Idempotency == "" {
		return idempotentCall{}
	}
	hash := func(text string) string {
		sum := sha256.Sum256([]byte(text))
		return hex.EncodeToString(sum[:16])
	}
	key, call := c.Idempotency, fn.Name+" "+string(event)
	if c.Identity.User == access.EndUser {
		// A renewed token may carry different claims. A retry with it must neither run again nor get a result that was computed under
		// the earlier permissions. So bearer, the key's prefix that identifies the caller with those claims, moves to the hash of the call.
		bearer := c.Identity.Bearer()
		key, call = strconv.Quote(c.Identity.Name())+strings.TrimPrefix(key, bearer), bearer+" "+call
	}
	return idempotentCall{keyHash: hash(key), eventHash: hash(call)}
}

// storedResult returns the result of the first call, or nil if this is the first.
func (r idempotentCall) storedResult(c *api.Call) ([]byte, error) {
	if r.keyHash == "" {
		return nil, nil
	}
	doc, found, err := c.Tx().View().Get(function.Replies, r.keyHash)
	if err != nil || !found {
		return nil, err
	}
	content, err := doc.Value()
	if err != nil {
		return nil, err
	}
	if eventHash, _ := content.Get("event"); eventHash.Str() != r.eventHash {
		return nil, api.Fail(api.IdempotencyReused, "the first call with this key differed in its function, action, event or params, or in the caller's roles or attributes")
	}
	result, kept := content.Get("result")
	if !kept {
		return nil, api.Fail(api.IdempotencyReused, "the transaction with this key is committed, but its result had more than %d bytes and was not kept, or was deleted when personal data was erased: read the data instead", maxReplyBytes)
	}
	return value.AppendJSON([]byte{}, result), nil
}

// storeResult stores the result in the transaction. It fails if the result exceeds maxReplyBytes.
func (r idempotentCall) storeResult(c *api.Call, result []byte, nowMs int64) error {
	if r.keyHash == "" {
		return nil
	}
	if len(result) > maxReplyBytes {
		return api.Fail(api.FunctionFailed, "the result has %d bytes: a call with an Idempotency-Key stores its result, which is limited to %d", len(result), maxReplyBytes)
	}
	content, err := value.Parse(result, value.DefaultLimits)
	if err != nil {
		return api.Fail(api.FunctionFailed, "the result cannot be kept for a repeated call: %v", err)
	}
	return r.store(c, &content, nowMs)
}

// store records the call in the transaction. result is nil when it is too large to keep.
func (r idempotentCall) store(c *api.Call, result *value.Value, nowMs int64) error {
	if r.keyHash == "" {
		return nil
	}
	doc := value.Object(value.Member{Name: "event", Value: value.String(r.eventHash)}, value.Member{Name: "expireAt", Value: value.Int((nowMs + fabric.IdempotencyWindowMs) / 1000)})
	if result != nil {
		doc = doc.With("result", *result)
	}
	_, err := c.Tx().Write(fabric.NewWrite(fabric.Insert, function.Replies, r.keyHash, doc))
	if fabric.CodeOf(err) == fabric.KeyExists { // the earlier result has expired, and is about to be removed
		return api.Fail(api.WriteConflict, "the call with this idempotency key has just expired")
	}
	return err
}
