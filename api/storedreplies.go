package api

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"strings"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/unicode15"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// A fabric's idempotency record can answer the repeat of a document write. The result of a query, a graph write or a function
// does not follow from its writes, so their transactions also store it, in an expiring document of reserved.FunctionReplies:
//
//	event        the hash of the request
//	result       missing if it was too large, or if an erasure has removed it
//	placeholder  the text in result that stands for the stamp of the commit
//	rights       the fingerprint of the roles under which result was computed
//	sources      the other regions and shards whose rows result may show, separated by spaces
//	secrets      the id of a secret of each source; result is then a nonce and a text encrypted with AES-GCM, in base64
//	creations    the id of a creation of each source
//	aggregated   see resultSources
//	readAt       when a request with sources began, in Unix milliseconds
//	expireAt     Unix seconds
//
// Every released version replicates, hides and erases these documents, so only those with sources need a feature level.

// MaxStoredReplyBytes limits a result that is kept for repeats.
const MaxStoredReplyBytes = 256 << 10

// ReplyKey identifies the stored result of a request with an idempotency key.
type ReplyKey struct {
	ID      string // the hash of the key and its caller
	request string
	rights  string
	seal    *resultSeal // nil if it has no sources
	local   bool        // the result must stay at this location
}

// MarshalText encodes the key of a function's call for another scope.
func (k ReplyKey) MarshalText() ([]byte, error) { return []byte(k.ID + " " + k.request), nil }

// UnmarshalText reverses MarshalText.
func (k *ReplyKey) UnmarshalText(text []byte) error {
	k.ID, k.request, _ = strings.Cut(string(text), " ")
	return nil
}

func shortHash(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:16])
}

// NewReplyKey identifies a call that has an idempotency key. Keys of different namespaces are independent. request has all that a
// repeat must have in common with the first call.
func NewReplyKey(c *Call, namespace, request string) ReplyKey {
	key := c.Idempotency
	if c.Identity.User == access.EndUser {
		// A renewed token may carry different claims. A retry with it must neither run again nor get a result that was computed under
		// the earlier permissions. So bearer, the key's prefix that identifies the caller with those claims, moves to the request.
		bearer := c.Identity.Bearer()
		key, request = unicode15.Quote(c.Identity.Name())+strings.TrimPrefix(key, bearer), bearer+" "+request
	}
	if namespace != "" {
		key += "\n" + namespace // no header holds a line feed
	}
	return ReplyKey{ID: shortHash(key), request: shortHash(request)}
}

// WithSources returns the key for storing a result that may show rows of other regions, so that an erasure there reaches it.
func (k ReplyKey) WithSources(ctx context.Context, s *Service, c *Call, read Reads) ReplyKey {
	if len(read.Regions) == 0 {
		return k
	}
	if sources := newResultSources(s, c, read); len(sources.names) > 0 {
		k.seal = newResultSeal(ctx, s, c, sources)
	}
	return k
}

// recordKey names the fabric's record of the request. It replicates even if the result is local, and keeps a salvage from committing
// a request that was repeated elsewhere.
func (k ReplyKey) recordKey() string { return "reply " + k.ID }

var errOtherRequest = errors.New("the first request with this key had other content, or its caller had other roles or attributes")

// Find returns the result of the first request as JSON, or nil if none is committed. The reply to c then waits for that commit's durability.
func (k ReplyKey) Find(ctx context.Context, s *Service, c *Call) ([]byte, error) {
	committed, err := c.findCommit(ctx, k.recordKey())
	if err != nil {
		return nil, err
	}
	for _, name := range []string{reserved.FunctionReplies, reserved.LocalReplies} {
		if _, exists := c.Fabric.Collection(name); !exists {
			continue
		}
		doc, found, err := c.Fabric.Get(ctx, name, k.ID)
		if err != nil {
			return nil, AsError(err)
		}
		if found && !committed { // it has committed since the first lookup
			if err := c.ConfirmRepeat(ctx); err != nil {
				return nil, err
			}
		}
		if found {
			return k.resultOf(ctx, s, c, &doc)
		}
	}
	if committed {
		return nil, resultNotKept("it shows local collections of another location, or has just expired")
	}
	return nil, nil
}

// findCommit reports whether a transaction has committed under a key of fabric.Tx.Once, and waits until that is on disk and confirmed.
func (c *Call) findCommit(ctx context.Context, key string) (bool, error) {
	receipt, found, err := c.Fabric.Repeated(key)
	if err != nil || !found {
		return false, orNil(err)
	}
	c.recordCommit(&receipt)
	v := c.Fabric.View()
	defer shut(v)
	if err := c.settle(ctx, v); err != nil {
		return true, err
	}
	return true, c.ConfirmRepeat(ctx)
}

func (k ReplyKey) resultOf(ctx context.Context, s *Service, c *Call, doc *Document) ([]byte, error) {
	content, err := doc.Value()
	if err != nil {
		return nil, AsError(err)
	}
	if request, _ := content.Get("event"); request.Str() != k.request {
		return nil, Wrap(IdempotencyReused, errOtherRequest)
	}
	c.recordCommit(&fabric.Receipt{Replayed: true, Stamp: doc.Stamp, Vector: c.Fabric.Seen()})
	result, kept := content.Get("result")
	if !kept {
		return nil, resultNotKept("it was too large or showed local collections or another region, or was deleted when personal data was erased")
	}
	if rights, _ := content.Get("rights"); k.rights != "" && rights.Str() != k.rights {
		return nil, resultNotKept("the roles of the caller have changed since")
	}
	text := value.AppendJSON(nil, result)
	if _, sealed := content.Get("sources"); sealed {
		if text, err = unsealResult(ctx, s, c, content); err != nil {
			return nil, err
		}
	}
	if placeholder, ok := content.Get("placeholder"); ok {
		text = bytes.ReplaceAll(text, []byte(placeholder.Str()), []byte(doc.Rev()[:rows.StampLen]))
	}
	return text, nil
}

// resultNotKept answers the repeat of a request that has succeeded, if its result is not available.
func resultNotKept(why string) *Error {
	e := Fail(IdempotencyReused, "")
	e.Message, e.Committed = "the request with this idempotency key is committed, but its result was not kept: "+why, true
	return e.WithHelp("Do not send it again with a new key. Read the data instead.")
}

// Store records the request in its transaction, with its result in JSON. If that is nil, or does not fit into the transaction, a repeat
// learns only that the request is committed. If another attempt has committed first, Store or the commit fails with a write conflict.
func (k ReplyKey) Store(tx *fabric.Tx, result []byte, nowMs int64) error {
	collection := k.collection()
	if _, exists := tx.View().Collection(collection); !exists { // a query has come upon a local collection while it ran
		collection, result = reserved.FunctionReplies, nil
	}
	doc := k.document(nowMs)
	written, err := tx.Write(fabric.NewWrite(fabric.Insert, collection, k.ID, doc))
	if fabric.CodeOf(err) == fabric.KeyExists {
		return Fail(WriteConflict, "another request with this idempotency key has just committed or expired")
	}
	if err != nil {
		return err
	}
	tx.Once(k.recordKey())
	if result == nil || written.New == nil {
		return nil
	}
	// A document must not hold the transaction's own placeholder for revisions, so another random text takes its place.
	if pending := written.New.Rev()[:rows.StampLen]; bytes.Contains(result, []byte(pending)) {
		placeholder := shortHash(pending)[:rows.StampLen]
		result = bytes.ReplaceAll(result, []byte(pending), []byte(placeholder))
		doc = doc.With("placeholder", value.String(placeholder))
	}
	if k.rights != "" {
		doc = doc.With("rights", value.String(k.rights))
	}
	content, err := value.Parse(result, value.DefaultLimits)
	if err != nil {
		return nil // it exceeds the limits of a document
	}
	if k.seal != nil {
		doc = k.seal.addTo(doc, result)
	} else {
		doc = doc.With("result", content)
	}
	if _, err = tx.Write(fabric.NewWrite(fabric.Replace, collection, k.ID, doc)); fabric.CodeOf(err) == fabric.TooLarge {
		return nil
	}
	return err
}

// document is the stored form of a request without a result.
func (k ReplyKey) document(nowMs int64) value.Value {
	return value.Object(value.Member{Name: "event", Value: value.String(k.request)},
		value.Member{Name: "expireAt", Value: value.Int((nowMs + fabric.IdempotencyWindowMs) / 1000)})
}

func (k ReplyKey) collection() string {
	if k.local {
		return reserved.LocalReplies
	}
	return reserved.FunctionReplies
}
