package functions

import (
	"context"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/value"
)

// A job that leaves its scope has two kinds of expiring documents among the stored replies. Their keys are hashes.
//
//	in its origin:     KEY-at  {version, scope, location, split}  a pointer to the only place where it may have committed
//	where it commits:  KEY     {version}                          a marker, for a message

const (
	recordVersion = 1
	pointerSuffix = "-at"
	// markerRetentionMs is how long the acknowledgement of a message may lag behind its effects.
	markerRetentionMs = 7 * 24 * 3600 * 1000
)

type pointer struct {
	Scope, Location string
	Split           bool // the job runs in each region, and each run has a pointer of its own
}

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

func readPointer(ctx context.Context, f *fabric.Fabric, collection, key string) (p pointer, found bool, err error) {
	doc, found, err := readRecord(ctx, f, collection, key+pointerSuffix)
	if found && err == nil {
		p, err = decodePointer(doc)
	}
	return p, found, err
}

func decodePointer(doc value.Value) (pointer, error) {
	field := func(name string) value.Value {
		v, _ := doc.Get(name)
		return v
	}
	if version, _ := field("version").Int64(); version != recordVersion {
		return pointer{}, api.Fail(errcode.UpgradeNeeded, "a newer version has begun this call: upgrade the location")
	}
	return pointer{field("scope").Str(), field("location").Str(), field("split").Bool()}, nil
}

func (f Verbs) writePointer(ctx context.Context, c *api.Call, collection, key string, p pointer, retentionMs int64) (err error) {
	doc := f.newRecord(retentionMs).With("scope", value.String(p.Scope)).With("location", value.String(p.Location)).With("split", value.Bool(p.Split))
	c.Work().Wait(ctx, func() {
		if err = reserved.Ensure(ctx, c.Fabric, collection); err == nil {
			_, err = c.Fabric.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, collection, key+pointerSuffix, doc)}})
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
	_, err := c.Tx().Write(fabric.NewWrite(fabric.Insert, function.Replies, j.Marker, f.newRecord(markerRetentionMs)))
	if fabric.CodeOf(err) == fabric.KeyExists {
		return api.Fail(api.WriteConflict, "another attempt has just handled the message")
	}
	c.Tx().Once("message " + j.Marker) // a salvage then skips an attempt that was repeated at another member
	return err
}
