package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"math"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
)

// These are the defaults of YCSB's core workloads.
const (
	table       = "usertable"
	fieldCount  = 10
	fieldBytes  = 100
	longestScan = 100
)

// record is what both clients encode and decode. The BSON name of a field is its Go name in lower case.
type record struct {
	Key    string `json:"_key" bson:"_id"`
	Field0 string `json:"field0"`
	Field1 string `json:"field1"`
	Field2 string `json:"field2"`
	Field3 string `json:"field3"`
	Field4 string `json:"field4"`
	Field5 string `json:"field5"`
	Field6 string `json:"field6"`
	Field7 string `json:"field7"`
	Field8 string `json:"field8"`
	Field9 string `json:"field9"`
}

// recordStore has the operations of YCSB. Each write is durable when it returns.
type recordStore interface {
	load(ctx context.Context, records []record) error
	count(ctx context.Context) (int64, error)
	insert(ctx context.Context, r record) error
	read(ctx context.Context, key string) (record, error)
	update(ctx context.Context, key, field, text string) error
	scan(ctx context.Context, from string, limit int) ([]record, error)
}

func ycsb(ctx context.Context, o *options, db recordStore, step string) (metrics, error) {
	switch step {
	case "load":
		return metrics{"inserted": float64(o.records)}, load(ctx, db, o.records)
	case "count":
		n, err := db.count(ctx)
		return metrics{"counted": float64(n)}, err
	case "a":
		return readsAndUpdates(ctx, o, db, 0.5)
	case "b":
		return readsAndUpdates(ctx, o, db, 0.05)
	case "e":
		return scansAndInserts(ctx, o, db, 0.05)
	}
	return nil, fmt.Errorf("unknown step %q: want load, a, b, e or count", step)
}

func load(ctx context.Context, db recordStore, records int64) error {
	const loaders, batchSize = 4, 1000
	failures := make([]error, loaders)
	var group sync.WaitGroup
	for i := range int64(loaders) {
		group.Go(func() {
			for first := i * batchSize; first < records && failures[i] == nil; first += loaders * batchSize {
				batch := make([]record, min(batchSize, records-first))
				for j := range batch {
					batch[j] = newRecord(first + int64(j))
				}
				failures[i] = db.load(ctx, batch)
			}
		})
	}
	group.Wait()
	return errors.Join(failures...)
}

func readsAndUpdates(ctx context.Context, o *options, db recordStore, updateShare float64) (metrics, error) {
	return closedLoop(o, func() error {
		key := popularKey(o.records)
		if rand.Float64() < updateShare {
			return db.update(ctx, key, "field"+strconv.Itoa(rand.IntN(fieldCount)), randomField())
		}
		r, err := db.read(ctx, key)
		if err == nil && (r.Key != key || len(r.Field9) != fieldBytes) {
			return fmt.Errorf("the read of %s returned %v", key, r)
		}
		return err
	})
}

func scansAndInserts(ctx context.Context, o *options, db recordStore, insertShare float64) (metrics, error) {
	stored, err := db.count(ctx) // earlier rounds have inserted too
	if err != nil {
		return nil, err
	}
	var inserted, scans, rows atomic.Int64
	result, err := closedLoop(o, func() error {
		if rand.Float64() < insertShare {
			return db.insert(ctx, newRecord(stored+inserted.Add(1)-1))
		}
		from := popularKey(o.records)
		found, err := db.scan(ctx, from, 1+rand.IntN(longestScan))
		if err == nil && (len(found) == 0 || found[0].Key != from) {
			return fmt.Errorf("the scan from %s does not begin with that record", from)
		}
		scans.Add(1)
		rows.Add(int64(len(found)))
		return err
	})
	if err != nil {
		return nil, err
	}
	result["inserted"], result["rows_per_scan"] = float64(inserted.Load()), float64(rows.Load())/float64(max(scans.Load(), 1))
	return result, nil
}

func newRecord(n int64) record {
	f := randomField
	return record{keyOf(n), f(), f(), f(), f(), f(), f(), f(), f(), f(), f()}
}

func randomField() string {
	const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"
	var text [fieldBytes]byte
	var bits uint64
	for i := range text {
		if i%10 == 0 {
			bits = rand.Uint64()
		}
		text[i], bits = letters[bits%64], bits/64
	}
	return string(text[:])
}

// keyOf hashes the number of a record, so that inserts are not in key order.
func keyOf(n int64) string { return "user" + strconv.FormatInt(scramble(n), 10) }

func scramble(n int64) int64 {
	h := fnv.New64a()
	h.Write(binary.LittleEndian.AppendUint64(nil, uint64(n)))
	return int64(h.Sum64() & math.MaxInt64)
}

// YCSB's scrambled Zipfian distribution draws one of ten billion ranks and hashes it to a record.
const (
	ranks = 1e10
	theta = 0.99
	zeta  = 26.469028 // the sum of 1/rank^theta over all ranks
)

var (
	zetaOfTwo = 1 + math.Pow(0.5, theta)
	eta       = (1 - math.Pow(2/ranks, 1-theta)) / (1 - zetaOfTwo/zeta)
)

func popularKey(records int64) string {
	var rank int64
	switch u := rand.Float64(); {
	case u*zeta >= zetaOfTwo:
		rank = int64(ranks * math.Pow(eta*u-eta+1, 1/(1-theta)))
	case u*zeta >= 1:
		rank = 1
	}
	return keyOf(scramble(rank) % records)
}
