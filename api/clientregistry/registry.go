// Package clientregistry tells the locations of a fabric when an MQTT client has last connected to any of them. Say that a device loses
// its link to Paris and reconnects in Berlin. When Paris finds the old connection dead, it would publish the device's will message,
// typically "offline". The record of the newer connection lets it drop that message.
//
// A record is a document {at, expireAt} of the system collection _system.mqttclients. Its key is a hash of the client, a colon, and the
// location's replica id, so each record has one writer and shows no name. The field at, in Unix milliseconds, exceeds that of every
// earlier connection that the location knew, regardless of clock skew.
//
// Records are written in the background and replicate like other documents. No client waits for them, and they can be lost: after a crash,
// while the fabric takes no writes, and beyond maxRecords or maxQueued. A lost record means only that a will is published. A fabric with
// one location writes no records.
package clientregistry

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/value"
)

// Retention is how long a record lasts. A connection with the longest keep-alive of MQTT is found dead after 27 hours.
const Retention = 48 * time.Hour

const (
	maxRecords   = 1_000_000 // per fabric
	maxQueued    = 100_000   // unwritten records per fabric
	maxBatch     = 1000      // records per commit
	writeTimeout = 10 * time.Second
	warnInterval = time.Minute
)

var errFull = errors.New("the fabric has too many records of MQTT clients: reuse client ids, or connect with an empty one")

// Registry reads and writes the records of one location. It is safe for concurrent use.
type Registry struct {
	clock      env.Clock
	log        *slog.Logger
	maxRecords int64
	ctx        context.Context // ends at Close
	cancel     context.CancelFunc
	writers    sync.WaitGroup

	mu       sync.Mutex
	queues   map[*fabric.Fabric]map[string]int64 // connection times by record key; a fabric has an entry while its writer runs
	drained  sync.Cond                           // signals that a fabric has left queues
	nextWarn time.Duration
}

// New makes a registry. It has goroutines only while it writes.
func New(clock env.Clock, log *slog.Logger) *Registry {
	r := &Registry{clock: clock, log: log, maxRecords: maxRecords, queues: map[*fabric.Fabric]map[string]int64{}}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.drained.L = &r.mu
	return r
}

// Close abandons the records that are not written yet, and waits for the writers.
func (r *Registry) Close() {
	r.mu.Lock()
	r.cancel()
	r.mu.Unlock()
	r.writers.Wait()
}

// Flush waits until the fabric of a call has no records left to write. New connections to the fabric prolong that.
func (r *Registry) Flush(c *api.Call) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.queues[c.Fabric] != nil {
		r.drained.Wait()
	}
}

func prefixOf(client string) string {
	sum := sha256.Sum256([]byte(client))
	return hex.EncodeToString(sum[:16]) + ":"
}

// Register records a connection in the fabric of a call, and returns its time. client must name the authenticated caller as well as the client
// id, because the registry checks no permissions.
func (r *Registry) Register(c *api.Call, client string) (at int64) {
	f := c.Fabric
	at = max(r.clock.WallMs(), r.Latest(c, client)+1)
	self, members := f.Membership()
	if len(members.Remaining()) < 2 {
		return at
	}
	key := fmt.Sprintf("%s%d", prefixOf(client), self)
	r.mu.Lock()
	defer r.mu.Unlock()
	queue := r.queues[f]
	if r.ctx.Err() != nil || len(queue) >= maxQueued {
		return at
	}
	if queue == nil {
		queue = map[string]int64{}
		r.queues[f] = queue
		r.writers.Go(func() { r.writeLoop(f) })
	}
	queue[key] = at
	return at
}

// Latest returns the time of the newest connection of a client that this location has a record of, or 0.
func (r *Registry) Latest(c *api.Call, client string) (at int64) {
	if _, ok := c.Fabric.Collection(reserved.MQTTClients); !ok {
		return 0
	}
	prefix, v := prefixOf(client), c.Fabric.View()
	defer func() { _ = v.Close() }() // closing only frees memory
	err := v.Each(reserved.MQTTClients, prefix, false, func(d fabric.Document) bool {
		if !strings.HasPrefix(d.Key, prefix) {
			return false
		}
		record, _ := d.Value() // a document of another form has no time
		member, _ := record.Get("at")
		if n, ok := member.Int64(); ok {
			at = max(at, n)
		}
		return true
	})
	r.warn(c.Fabric, err)
	return at
}

// writeLoop commits the queue of a fabric until it is empty. Records that arrive during a commit share the next one.
func (r *Registry) writeLoop(f *fabric.Fabric) {
	for {
		r.mu.Lock()
		records := r.queues[f]
		if len(records) == 0 || r.ctx.Err() != nil {
			delete(r.queues, f)
			r.drained.Broadcast()
			r.mu.Unlock()
			return
		}
		r.queues[f] = map[string]int64{}
		r.mu.Unlock()
		for keys := range slices.Chunk(slices.Sorted(maps.Keys(records)), maxBatch) {
			r.warn(f, r.commit(f, keys, records))
		}
	}
}

func (r *Registry) commit(f *fabric.Fabric, keys []string, records map[string]int64) error {
	ctx, cancel := context.WithTimeout(r.ctx, writeTimeout)
	defer cancel()
	if err := reserved.Ensure(ctx, f, reserved.MQTTClients); err != nil {
		return err
	}
	admitted, err := r.admit(f, keys)
	if err != nil {
		return err
	}
	var t fabric.Transaction
	expireAt := value.Int((r.clock.WallMs() + Retention.Milliseconds()) / 1000)
	for _, key := range admitted {
		record := value.Object(value.Member{Name: "at", Value: value.Int(records[key])}, value.Member{Name: "expireAt", Value: expireAt})
		t.Writes = append(t.Writes, fabric.NewWrite(fabric.Upsert, reserved.MQTTClients, key, record))
	}
	if len(t.Writes) > 0 {
		_, err = f.Commit(ctx, t)
	}
	if err == nil && len(admitted) < len(keys) {
		return errFull
	}
	return err
}

// admit returns the keys that the collection has room for. Existing records can always be updated; new ones are dropped at the limit.
func (r *Registry) admit(f *fabric.Fabric, keys []string) (admitted []string, err error) {
	v := f.View()
	defer func() { _ = v.Close() }() // closing only frees memory
	count, err := v.Count(reserved.MQTTClients)
	if err != nil || count+int64(len(keys)) <= r.maxRecords {
		return keys, err
	}
	for _, key := range keys {
		_, found, err := v.Get(reserved.MQTTClients, key)
		if err != nil {
			return nil, err
		}
		if !found && count >= r.maxRecords {
			continue
		}
		if admitted = append(admitted, key); !found {
			count++
		}
	}
	return admitted, nil
}

// warn logs an error, at most once in warnInterval.
func (r *Registry) warn(f *fabric.Fabric, err error) {
	if err == nil || r.ctx.Err() != nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if now := r.clock.Monotonic(); now >= r.nextWarn {
		r.nextWarn = now + warnInterval
		r.log.Warn("the records of MQTT clients are incomplete, so a client that has moved may get the will of its old connection", "fabric", f.Name(), "error", err)
	}
}
