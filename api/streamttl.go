package api

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/compute/trigger"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

// The TTL of a fabric is the reference system's retention for all its streams. Setting it changes the streams that exist, and new ones
// start with it. Each stream stores its own retention, so nothing reads the TTL when messages expire.
//
// reserved.StreamTTL has that of the global streams, and reserved.LocalStreamTTL that of this location's local ones. Each has the one
// document {"_key": "ttl", "seconds": N}.

const ttlKey = "ttl"

func ttlCollection(local bool) string {
	if local {
		return reserved.LocalStreamTTL
	}
	return reserved.StreamTTL
}

// storedTTL returns 0 if no TTL has been set.
func storedTTL(v *fabric.View, local bool) (time.Duration, error) {
	if _, exists := v.Collection(ttlCollection(local)); !exists {
		return 0, nil
	}
	doc, found, err := v.Get(ttlCollection(local), ttlKey)
	if !found {
		return 0, orNil(err)
	}
	field, _ := value.Lazy(doc.Text).Get("seconds")
	seconds, _ := field.Int64()
	return time.Duration(seconds) * time.Second, nil
}

// TTL returns the retention of new streams of a kind. AnyStream means the global ones.
func (s Streams) TTL(ctx context.Context, c *Call, kind StreamKind) (time.Duration, error) {
	v := c.Fabric.View()
	defer shut(v)
	ttl, err := storedTTL(v, kind == LocalStream)
	if err != nil {
		return 0, err
	}
	if ttl == 0 {
		ttl = schema.DefaultRetention
	}
	return ttl, c.settle(ctx, v)
}

// CreateWithTTL is Create for a stream of users, whose retention is the fabric's TTL unless r has one.
func (s Streams) CreateWithTTL(ctx context.Context, c *Call, r StreamInfo) (_ StreamInfo, err error) {
	if r.Retention == 0 && !isQueueName(r.Name) {
		v := c.Fabric.View()
		r.Retention, err = storedTTL(v, r.Local)
		if shut(v); err != nil {
			return r, err
		}
	}
	return s.Create(ctx, c, r)
}

// isQueueName reports whether a name is that of a stream in which the server keeps pending work, changes or faults. A short TTL must not delete those.
func isQueueName(name string) bool {
	_, ofPipeline := pipelinerunner.OwnerOf(name)
	_, ofCollection := rows.PublisherOf(name)
	suffixes := []string{trigger.FaultsSuffix, trigger.RequestsSuffix, trigger.ScheduleSuffix, trigger.TimersSuffix, pipelinerunner.LogSuffix}
	return ofPipeline || ofCollection || name == TopicsStream || slices.ContainsFunc(suffixes, func(suffix string) bool { return strings.HasSuffix(name, suffix) })
}

// SetTTL sets the retention of the fabric's streams of a kind, and of those that are created later. It returns the names of the streams
// that keep theirs, because the server fills them. A repeat completes a call that has failed half-way.
func (s Streams) SetTTL(ctx context.Context, c *Call, kind StreamKind, seconds int64) (kept []string, err error) {
	const maxSeconds = 10 * 366 * 24 * 60 * 60 // the longest retention
	if err := c.RequireAdmin(); err != nil {
		return nil, err
	}
	if seconds < 1 || seconds > maxSeconds {
		return nil, Fail(BadParameter, "the TTL must be from 1 to %d seconds", maxSeconds)
	}
	if kind.Includes(true) {
		if err := mayCreate(c, true); err != nil {
			return nil, err
		}
	}
	for _, local := range []bool{false, true} {
		if !kind.Includes(local) {
			continue
		}
		if err := reserved.Ensure(ctx, c.Fabric, ttlCollection(local)); err != nil {
			return nil, AsError(err)
		}
		write := fabric.NewWrite(fabric.Upsert, ttlCollection(local), ttlKey, value.Object(value.Member{Name: "seconds", Value: value.Int(seconds)}))
		if _, err := c.Fabric.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{write}}); err != nil {
			return nil, AsError(err)
		}
	}
	all, err := s.List(ctx, c)
	if err != nil {
		return nil, err
	}
	ttl := time.Duration(seconds) * time.Second
	for _, info := range all {
		switch coll, exists := c.Fabric.Collection(info.Name); {
		case !exists || !kind.Includes(info.Local) || info.Retention == ttl:
		case isQueueName(info.Name) || len(stream.Sources(coll)) > 0:
			kept = append(kept, info.Name)
		default:
			if _, err := s.Change(ctx, c, info.Name, StreamChange{Retention: &ttl}); err != nil && AsError(err).Code != CollectionNotFound {
				return nil, err
			}
		}
	}
	return kept, s.service.after(c, nil)
}
