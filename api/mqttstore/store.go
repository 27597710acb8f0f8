// Package mqttstore is the storage behind the MQTT gateway. A device with a persistent session may go offline, and expects the messages
// that it missed when it returns. Messages are stored in streams: append-only logs of a fabric, like Kafka topics. So a session mainly
// stores its topic filters and how far it has read each stream. The package also serves MQTT's retained messages and shared subscriptions.
//
// It starts no goroutine. The gateway checks rights with api.Streams.MayReadInRegions before it reads a Stream.
//
// Read positions refer to batches. A batch is the messages that one transaction publishes to a stream, and its number is like a log offset.
// But each location numbers the batches itself, and installing a snapshot from another location renumbers them. So a batch number is valid
// only together with the id of that numbering (fabric.Streams.NumberingEpoch).
//
// # Guarantees
//
//   - A method that stores returns when its write is durable. Concurrent writes of sessions share transactions.
//   - A disconnected session takes no memory, and only the management API for subscriptions (manage.go) reads it before it expires.
//   - A session pins the messages that it has not received, which delays their expiry as a subscription's position does:
//     until they are twice as old as the stream's retention.
//   - Sessions stay at one location, and no method of a Session waits for another location.
//
// # Records
//
// A session is stored as key-value records of its fabric (fabric.RecordWrite). NAME is the session's name, from api.SessionSubscription,
// and OWNER is a hash of the credential that it belongs to.
//
//	mqtt/h NAME           head: owner, expiry and subscriptions, as JSON
//	mqtt/p NAME           progress: positions and unacknowledged deliveries (progress.go)
//	mqtt/u NAME           the packet ids of QoS 2 messages that the client has not released
//	mqtt/d NAME           the list of key-value tables in which messages wait ("are parked") until their delivery time (parked.go)
//	mqtt/e TIME NAME      the earliest time at which the session can expire
//	mqtt/c OWNER          the number of sessions of a credential
//	mqtt/m STREAM NAME    one for each stream in which the session has only shared subscriptions
//	mqtt/w CLIENT CONN    the will of a connection, as JSON, also without a persistent session; CLIENT is a hash (wills.go)
//	mqtt/v LOCATION KEY   in a region: the message of a will that a location stores under KEY in the parent (regionwills.go)
//	mqtt/x REGION KEY     a removed will whose message a region may still have
//	fabric.HoldKey(...)   the pin, one for each stream of which the session needs messages
package mqttstore

import (
	"context"
	"encoding/binary"
	"log/slog"
	"maps"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"weak"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/combine"
	"github.com/selvedge-db/selvedge/internal/env"
)

const (
	headPrefix       = "mqtt/h"
	progressPrefix   = "mqtt/p"
	unreleasedPrefix = "mqtt/u"
	parkedPrefix     = fabric.SessionTablePrefix
	expiryPrefix     = "mqtt/e"
	countPrefix      = "mqtt/c"
	memberPrefix     = "mqtt/m"
	willPrefix       = "mqtt/w"
	willCopyPrefix   = "mqtt/v"
	endedWillPrefix  = "mqtt/x"
)

// Record is a write to one of a session's records. api.Streams.PublishAll can commit it atomically with published messages.
type Record = fabric.RecordWrite

// Store holds the MQTT sessions of one fabric. A fabric must not have two stores in use at once. It is safe for concurrent use.
type Store struct {
	service *api.Service
	fabric  *fabric.Fabric
	clock   env.Clock
	started int64 // when the process began to serve MQTT for the fabric, in Unix milliseconds
	config  *Config
	state   *fabricState
	erased  erasedKeys                 // recognizes the message keys of people whose data was erased, which must not be stored again; may be nil
	writes  combine.Queue[*writeBatch] // group commit

	lock      chan struct{}   // guards the fields below; it is a channel because it is held during commits
	connected map[string]bool // by session name
	nextSweep int64           // when to look for expired sessions next, in Unix milliseconds
	sweptTo   int64           // the sweep has handled the expiry records before this time
}

// Config has what the stores of one process share.
type Config struct {
	Service *api.Service
	Clock   env.Clock
	Log     *slog.Logger
	Started int64 // when the process began to serve MQTT, in Unix milliseconds

	fabrics sync.Map // *fabricState by a weak pointer to the fabric
}

// fabricState lasts as long as an open fabric, whereas a store ends with its last client.
type fabricState struct {
	firstUsed int64       // Unix milliseconds
	migrated  atomic.Bool // the sessions of earlier versions are converted
}

func (cfg *Config) stateOf(f *fabric.Fabric) *fabricState {
	key := weak.Make(f)
	state, known := cfg.fabrics.LoadOrStore(key, &fabricState{firstUsed: cfg.Clock.WallMs()})
	if !known {
		// A fabric can move between the machines of a location, and each move opens a new Fabric. Closed ones must not leak their entries.
		runtime.AddCleanup(f, func(owner weak.Pointer[Config]) { // a strong pointer would keep the fabric alive
			if cfg := owner.Value(); cfg != nil {
				cfg.fabrics.Delete(key)
			}
		}, weak.Make(cfg))
	}
	return state.(*fabricState)
}

// New returns the store of a caller's fabric.
func New(cfg *Config, c *api.Call) *Store {
	s := &Store{service: cfg.Service, fabric: c.Fabric, clock: cfg.Clock, started: cfg.Started, config: cfg, state: cfg.stateOf(c.Fabric),
		erased: erasedIn(c.Fabric), lock: make(chan struct{}, 1), connected: map[string]bool{}}
	if cfg.Service.Routes != nil { // with several machines, the fabric may have failed over to this one long after it started
		s.started = s.state.firstUsed
	}
	return s
}

// migrateOnce converts the sessions of earlier versions, unless a store of this process has done that for the fabric.
func (s *Store) migrateOnce() error {
	if s.state.migrated.Load() {
		return nil
	}
	err := s.migrate()
	s.state.migrated.Store(err == nil)
	return err
}

// writeBatch is a set of changes that are committed together. It is unrelated to the batches of a stream.
type writeBatch struct {
	records   []Record
	positions []fabric.PositionWrite // changes to the positions of stream subscriptions
	cells     []fabric.CellsWrite    // changes to the tables of delayed (parked) messages
	counts    map[string]int         // changes of the number of sessions, by credential hash (head.Owner)
}

func (w *writeBatch) put(key string, data []byte) {
	w.records = append(w.records, Record{Key: key, Data: data})
}

// putEmpty stores a record with an empty value.
func (w *writeBatch) putEmpty(key string) { w.put(key, []byte{}) }
func (w *writeBatch) remove(key string)   { w.put(key, nil) }

func (w *writeBatch) adjustCount(owner string, change int) {
	if w.counts == nil {
		w.counts = map[string]int{}
	}
	w.counts[owner] += change
}

// maxCommitBytes limits the writes that share a transaction.
const maxCommitBytes = 4 << 20

func (s *Store) commit(w *writeBatch) error {
	if len(w.records)+len(w.cells) == 0 {
		return nil
	}
	// A write of delayed messages fails if their stream was just dropped. It bypasses the group commit, so as not to fail other sessions,
	// unless it also changes a session count.
	if len(w.cells) > 0 && len(w.counts) == 0 {
		return s.commitAll([]*writeBatch{w})
	}
	size := 0
	for _, r := range w.records {
		size += len(r.Key) + len(r.Data)
	}
	_, err := s.writes.Do(w, size, maxCommitBytes, s.commitAll)
	return err
}

// commitAll commits writes in one transaction. Writes with counts always pass through Store.writes, which serializes the updates of the counts.
func (s *Store) commitAll(writes []*writeBatch) error {
	var all writeBatch
	for _, w := range writes {
		all.records, all.positions = append(all.records, w.records...), append(all.positions, w.positions...)
		all.cells = append(all.cells, w.cells...)
		for owner, change := range w.counts {
			all.adjustCount(owner, change)
		}
	}
	for _, owner := range slices.Sorted(maps.Keys(all.counts)) {
		count, err := s.countOf(owner)
		if err != nil {
			return err
		}
		all.records = append(all.records, countRecord(owner, count+all.counts[owner]))
	}
	ctx, cancel := s.timeoutContext()
	defer cancel()
	_, err := s.fabric.Commit(ctx, fabric.Transaction{Records: all.records, Positions: all.positions, Cells: all.cells})
	return translate(err)
}

func (s *Store) timeoutContext() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), s.service.Limits().Deadline)
}

// read returns a record, or nil if there is none.
func (s *Store) read(key string) ([]byte, error) {
	v := s.fabric.View()
	defer closeView(v)
	data, _, err := s.fabric.Streams().Record(v, key)
	return data, translate(err)
}

func countRecord(owner string, count int) Record {
	r := Record{Key: countPrefix + owner}
	if count > 0 {
		r.Data = binary.AppendUvarint(nil, uint64(count))
	}
	return r
}

func (s *Store) countOf(owner string) (int, error) {
	data, err := s.read(countPrefix + owner)
	count, _ := binary.Uvarint(data)
	return int(count), err
}

func closeView(v *fabric.View) { _ = v.Close() }
