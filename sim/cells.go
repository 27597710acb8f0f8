package sim

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/sim/check"
	"github.com/selvedge-db/selvedge/store/kv"
)

// This workload checks the replication of stream-processing state. A subscription to a stream is divided into partitions, as in a Kafka
// consumer group. Each partition has a read position and a key-value table, whose entries are called cells. Only the location that owns the
// partition may write them.
//
// The simulated locations (sites) take partitions from each other and change the tables at random. Each commit also stores the table's size
// and hash with the read position, and the table must match that summary at every location and at any time.

const cellKeys = 400 // enough for a deleted range to be logged as a range

// cellWriter runs the workload at one location.
type cellWriter struct {
	subscriber
	committing map[string]bool // the partitions with a commit in progress
}

func newCellWriter(rng random, s *site) *cellWriter {
	k := &cellWriter{subscriber: subscriber{subscriptionSpec: subscriptionSpec{tasksName, "cells", 2}, site: s, rng: rng}}
	s.w.after(k.rng.between(500_000, 1_000_000), k.act) // s.w is the simulated world, which schedules events
	return k
}

// act checks the table of a random partition, may change it or take ownership of it, and schedules its next call. It stops when
// fault injection ends (healed).
func (k *cellWriter) act() {
	if k.site.w.healed {
		return
	}
	defer k.site.w.after(k.rng.between(100_000, 400_000), k.act)
	if !k.site.serves() || k.site.timing.bad { // the location takes no requests, or distrusts its clock
		return
	}
	if k.resetIfRestarted() {
		k.committing = map[string]bool{}
	}
	v, coll, ok := k.openStream()
	if !ok {
		return
	}
	defer func() { _ = v.Close() }()
	part := pick(&k.rng, k.allPartitions())
	stored, owned := k.loadPartition(v, part)
	switch table := k.checkedTable(v, coll, stored); {
	case table == nil || k.committing[part.Name]:
	case owned:
		k.commitRandomChanges(table, coll, stored)
	case k.rng.chance(5):
		k.claim(k.statuses(v, part), func() {})
	}
}

func (k *cellWriter) tableID(coll *fabric.Collection, p storedPartition) fabric.TableID {
	return fabric.SubscriptionTable(fabric.SubscriptionKey(coll, k.name), k.name, p.Name)
}

// checkedTable opens the table of a partition. It reports a violation and returns nil if the cells do not match the stored summary.
func (k *cellWriter) checkedTable(v *fabric.View, coll *fabric.Collection, p storedPartition) *state.Table {
	table, err := k.core.Streams().Tables().Open(v, k.tableID(coll, p))
	if err == nil && (len(p.state) > 0 || table.Bytes() > 0) {
		if found := summarizeCells(table); !bytes.Equal(found, p.state) {
			err = errors.Join(fmt.Errorf("it holds %s, but its last commit recorded %s", found, p.state), table.Err())
		}
	}
	if err != nil {
		k.site.w.fail(check.Convergence, k.site, "the state table of partition %s: %v", p.Name, err)
		return nil
	}
	return table
}

func summarizeCells(table *state.Table) []byte {
	var all []byte
	table.Scan(nil, nil, func(key, value []byte) bool {
		all = codec.AppendBytes(codec.AppendBytes(all, key), value)
		return true
	})
	return fmt.Appendf(nil, "%d bytes with the hash %x", table.Bytes(), xxhash.Sum64(all))
}

// commitRandomChanges commits random changes to the table, together with its new summary.
func (k *cellWriter) commitRandomChanges(table *state.Table, coll *fabric.Collection, p storedPartition) {
	key := func() []byte { return fmt.Appendf(nil, "%03d", k.rng.below(cellKeys)) }
	if k.rng.chance(10) {
		table.DeleteRange(key(), nil)
	}
	for range k.rng.below(80) {
		if k.rng.chance(20) {
			table.Delete(key())
		} else {
			table.Put(key(), key()[k.rng.below(4):])
		}
	}
	// Term is a fencing token: the commit fails if the partition has been claimed again.
	w := fabric.PositionWrite{Stream: k.stream, Partition: &fabric.PartitionWrite{Key: fabric.PartitionKey(k.name, p.Name), Term: p.term, State: summarizeCells(table)}}
	w.Cells = []fabric.CellsWrite{{Table: k.tableID(coll, p), Changes: table.Changes()}}
	k.committing[p.Name] = true
	k.commit(fabric.Transaction{Positions: []fabric.PositionWrite{w}}, func(ok bool) {
		if k.committing[p.Name] = false; ok {
			k.site.w.count.Cells += uint64(len(w.Cells[0].Changes.Cells))
		}
	})
}

// checkFinal checks all tables at the end of a run. Entries of the replication log carry cells only to replicate them, and are stripped of
// them later. So it also checks that the queue of entries to strip (layout.Stripping) is empty.
func (k *cellWriter) checkFinal() {
	if !k.site.serves() || k.site.state.dead {
		return
	}
	k.resetIfRestarted()
	v := k.core.NewView(k.site.wall())
	defer func() { _ = v.Close() }()
	coll, _ := v.Collection(k.stream)
	for _, part := range k.allPartitions() {
		stored, _ := k.loadPartition(v, part)
		k.checkedTable(v, coll, stored)
	}
	if n := k.site.count(layout.NewKeys(fabricNumber).Space(nil, layout.Stripping), nil); n > 0 {
		k.site.w.fail(check.Metadata, k.site, "%d log entries still have their cells", n)
	}
}

// unlogCells injects a bug that the checks must find: it leaves the cells out of a log entry, so that only the committing location stores them.
func unlogCells(p *fabric.Prepared) {
	if changes, err := codec.DecodeChanges(p.Body); err == nil && len(p.Writers) > 0 {
		p.Body = codec.AppendChanges(nil, slices.DeleteFunc(changes, func(c codec.Change) bool { return c.Kind == codec.Cells }))
		p.Strippable, p.BodyHash = false, codec.BodyHash(p.Body)
	}
}

// snapshotTarget returns the store into which a location installs snapshots. With the injected bug "uncopied-cells", that store drops all cells.
func snapshotTarget(mutant string, s *site) kv.DB {
	if mutant != "uncopied-cells" {
		return s.disk
	}
	return &tornDB{s.disk, func(key, value []byte) ([]byte, bool) { return value, key[layout.PrefixLen] != layout.Cells }}
}
