package functions

import (
	"context"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/scope/effect"
	"github.com/selvedge-db/selvedge/value"
)

// A job that leaves its scope has three kinds of expiring documents among the stored replies. Their keys are hashes.
//
//	in its origin:     KEY-at  {version, scope, location, split}  a pointer: its effect.Target
//	where it commits:  KEY     {version, shared}                  a marker: the id of a message's effect
//	where it has run:  KEY-uncopied  {version, commits}           the writes of a finished action that await a second copy

const (
	recordVersion = 1
	pointerSuffix = "-at"
	sharedField   = "shared" // see job.Shared
	// markerRetentionMs is how long the acknowledgement of a message may lag behind its effects.
	markerRetentionMs = 7 * 24 * 3600 * 1000
)

func readRecord(ctx context.Context, f *fabric.Fabric, collection, key string) (value.Value, bool, error) {
	if _, exists := f.Collection(collection); !exists {
		return value.Null(), false, nil
	}
	doc, found, err := f.Get(ctx, collection, key)
	if err != nil || !found {
		return value.Null(), false, err
	}
	content, err := doc.Value()
	return content, true, err
}

func (f Verbs) newRecord(retentionMs int64) value.Value {
	return value.Object().With("version", value.Int(recordVersion)).With("expireAt", value.Int((f.service.Now()+retentionMs)/1000))
}

func readPointer(ctx context.Context, f *fabric.Fabric, collection, key string) (p effect.Target, found bool, err error) {
	doc, found, err := readRecord(ctx, f, collection, key+pointerSuffix)
	if found && err == nil {
		p, err = decodePointer(doc)
	}
	return p, found, err
}

func decodePointer(doc value.Value) (effect.Target, error) {
	field := func(name string) value.Value {
		v, _ := doc.Get(name)
		return v
	}
	if version, _ := field("version").Int64(); version != recordVersion {
		return effect.Target{}, api.Fail(errcode.UpgradeNeeded, "a newer version has begun this call: upgrade the location")
	}
	return effect.Target{Scope: field("scope").Str(), Member: field("location").Str(), Split: field("split").Bool()}, nil
}

func (f Verbs) writePointer(ctx context.Context, c *api.Call, collection, key string, p effect.Target, retentionMs int64) error {
	doc := f.newRecord(retentionMs).With("scope", value.String(p.Scope)).With("location", value.String(p.Member)).With("split", value.Bool(p.Split))
	return writeRecord(ctx, c, collection, key+pointerSuffix, doc)
}

func writeRecord(ctx context.Context, c *api.Call, collection, key string, doc value.Value) (err error) {
	c.Work().Wait(ctx, func() {
		if err = reserved.Ensure(ctx, c.Fabric, collection); err == nil {
			_, err = c.Fabric.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, collection, key, doc)}})
		}
	})
	return errcode.OrNil(err)
}

// isHandled reports whether the job's message has taken effect in the scope of c.
func isHandled(ctx context.Context, c *api.Call, j *job) (bool, error) {
	if j.Marker == "" {
		return false, nil
	}
	_, found, err := readRecord(ctx, c.Fabric, function.Replies, j.Marker)
	return found, err
}

// markHandled adds the marker of the job's message to the open transaction.
func (f Verbs) markHandled(c *api.Call, j *job) error {
	marker := f.newRecord(markerRetentionMs)
	if j.Shared {
		marker = marker.With(sharedField, value.Bool(true))
	}
	_, err := c.Tx().Write(fabric.NewWrite(fabric.Insert, function.Replies, j.Marker, marker))
	if fabric.CodeOf(err) == fabric.KeyExists {
		return api.Fail(api.WriteConflict, "another attempt has just handled the message")
	}
	c.Tx().Once("message " + j.Marker) // a salvage then skips an attempt that was repeated at another member
	return err
}

// IsRedone reports whether the remaining locations repeat a transaction that an eviction has discarded, so that the returning location
// must leave it out. That holds for the effect of a shared message, and for a pointer, which could replace theirs.
func IsRedone(members member.Table, stamp clock.Stamp, record []byte) (bool, error) {
	entry, err := codec.DecodeLogRecord(stamp.Origin, stamp.Time, record, codec.Past{})
	if err != nil {
		return false, err
	}
	changes, err := codec.DecodeChanges(entry.Body)
	for _, c := range changes {
		if c.Kind != codec.Document || c.Collection != function.Replies {
			continue
		}
		if strings.HasSuffix(c.Key, pointerSuffix) {
			return true, nil
		}
		for _, op := range c.Ops {
			if shared, _ := op.Value.Get(sharedField); shared.Bool() && len(op.Path) == 0 {
				return effect.IsRepeated(members, stamp.Origin), nil
			}
		}
	}
	return false, err
}
