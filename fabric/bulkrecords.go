package fabric

import (
	"context"
	"encoding/binary"
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
)

// A client that gets no reply to a bulk request resends it with the same idempotency key. Writes that were already committed must then be
// replayed: answered from a stored idempotency record instead of executed again.
//
// The request is divided into chunks of ChunkItems independent writes. A sharedCommit commits several writes of a chunk together, and
// stores one chunk record for them all. A chunk can take several commits, so its records are numbered from zero, and a retry reads them
// all. A write that is in no record was refused, was left for a later commit or changed nothing, and a retry evaluates it again.
//
// A write that is committed alone has a record of its own under ItemKey, called a single record. Earlier versions gave every write one.
//
// A commit is first prepared, concurrently with others. The sequencer, the fabric's single writer at this location, then checks its reads
// for conflicts and orders it. A reply may reveal only durable state, so a replay sets sharedCommit.all.lasting, which makes the reply
// wait for the disk sync.

// A chunk record has the format of other idempotency records (records.go). To identify each write, it prefixes the result's OldRev with
// the write's position in its chunk (2 bytes) and its requestHash (8 bytes).
const chunkResultPrefixBytes = 2 + 8

// ItemKey is the idempotency key of one item of a bulk request, empty when the request has none.
func ItemKey(request string, position int) string {
	if request == "" {
		return ""
	}
	return request + "#" + strconv.Itoa(position)
}

// parseItemKey is the inverse of ItemKey.
func parseItemKey(key string) (request string, position int, ok bool) {
	at := strings.LastIndexByte(key, '#')
	if at <= 0 {
		return "", 0, false
	}
	position, _ = strconv.Atoi(key[at+1:])
	return key[:at], position, position >= 0 && ItemKey(key[:at], position) == key
}

// ReplayChunk returns the outcomes of the writes that an earlier attempt of the request committed together. It writes nothing.
func (f *Fabric) ReplayChunk(ctx context.Context, chunk *Chunk) (ChunkReceipt, error) {
	core := f.Core()
	s := sharedCommit{core: core, chunk: chunk, base: *core.begin(f.pipeline.wall(), false), outcomes: make([]Outcome, len(chunk.Writes))}
	if err := s.replayChunk(); err != nil {
		return ChunkReceipt{}, f.pipeline.withCode(err)
	}
	if !s.all.lasting { // no write was replayed, so the reply need not wait for the disk
		return ChunkReceipt{Outcomes: s.outcomes}, nil
	}
	err := f.pipeline.waitDurable(ctx, core.applying.Load())
	if coll, ok := s.base.schema.Collection(chunk.Writes[0].Collection); err == nil && ok && core.promises.HasFailover() && mayNeedDeputy(coll) {
		err = f.pipeline.awaitDeputy(ctx, core, chunk.Turn, true)
	}
	return ChunkReceipt{Outcomes: s.outcomes, Vector: f.Seen()}, err
}

// replayFromChunk replays a transaction whose idempotency key is an ItemKey from the records of its chunk. Another attempt of
// the request may commit the item with others at any time before the transaction is sequenced, so the transaction also depends
// on the absence of the next record.
func replayFromChunk(c *Core, p *Prepared, t *Transaction) (done bool, err error) {
	if len(t.Writes) != 1 || t.interactive {
		return false, nil
	}
	outcome, err := findInChunk(c, p, t.Idempotency, t.Writes)
	if err != nil {
		return false, err
	}
	if !outcome.Decided || outcome.Err != nil {
		return false, outcome.Err
	}
	p.replay = &Receipt{Stamp: outcome.Replayed, Results: []Result{outcome.Result}, Replayed: true}
	return true, nil
}

// findInChunk returns the outcome that the records of its chunk have for one write, and makes p depend on the absence of the next record.
func findInChunk(c *Core, p *Prepared, item string, write []Write) (Outcome, error) {
	request, position, ok := parseItemKey(item)
	if !ok {
		return Outcome{}, nil
	}
	s := sharedCommit{core: c, base: *p, chunk: &Chunk{Writes: write, Positions: []int{position}, Idempotency: request}, outcomes: make([]Outcome, 1)}
	if err := s.replayChunk(); err != nil {
		return Outcome{}, err
	}
	p.Reads = append(p.Reads, guard(c.keys.Idempotency(s.recordHash))) // guard hashes the key for conflict detection
	return s.outcomes[0], nil
}

// replayChunk fills in the outcomes of the writes that the chunk's records list, and sets recordHash to the first record that
// does not exist or has expired.
func (s *sharedCommit) replayChunk() error {
	if s.chunk.Idempotency == "" {
		return nil
	}
	chunk := s.chunk.Positions[0] / ChunkItems
	for n := 0; ; n++ {
		// A client's key comes after the name of its user, so it never begins with a zero byte.
		s.recordHash = idempotencyHash("\x00" + strconv.Itoa(chunk) + "." + strconv.Itoa(n) + " " + s.chunk.Idempotency)
		receipt, found, err := s.nextRecord()
		if err != nil || !found {
			return err
		}
		for _, result := range receipt.Results {
			if len(result.OldRev) < chunkResultPrefixBytes {
				return corrupt(s.core.keys.Idempotency(s.recordHash), nil)
			}
			prefix := []byte(result.OldRev[:chunkResultPrefixBytes])
			i, inChunk := slices.BinarySearch(s.chunk.Positions, chunk*ChunkItems+int(binary.BigEndian.Uint16(prefix)))
			if !inChunk {
				continue
			}
			if result.OldRev = result.OldRev[chunkResultPrefixBytes:]; s.chunk.Writes[i].Op == Remove {
				result.Rev = result.OldRev
			}
			s.all.lasting, s.outcomes[i] = true, Outcome{Decided: true, Result: result, Replayed: receipt.Stamp}
			if binary.BigEndian.Uint64(prefix[2:]) != s.requestHash(i) {
				s.outcomes[i] = Outcome{Decided: true, Err: keyReused()}
			}
		}
	}
}

// requestHash hashes write i, so that an idempotency key that is reused for a different write is detected.
func (s *sharedCommit) requestHash(i int) uint64 {
	s.text = appendRequest(s.text[:0], &s.chunk.Writes[i])
	return xxhash.Sum64(s.text)
}

// nextRecord reads the record that recordHash names.
func (s *sharedCommit) nextRecord() (receipt Receipt, found bool, err error) {
	recordKey := s.core.keys.Idempotency(s.recordHash)
	data, err := s.core.get(&s.base, recordKey)
	if err != nil || data == nil {
		return receipt, false, err
	}
	r := codec.NewReader("idempotency record", data)
	receipt, until := readResults(&r, r.Stamp())
	if err := r.Err(); err != nil {
		return receipt, false, corrupt(recordKey, err)
	}
	return receipt, until > s.core.deletionTime(s.base.wallMs, unknownLifetime), nil
}

// retryCommittedFirst reports whether a concurrent repeat of the request committed while the writes were prepared. The caller then
// prepares them again, so that they are replayed and not refused as duplicates.
func (s *sharedCommit) retryCommittedFirst() (bool, error) {
	// The lookup is needed only if a write was refused, was replayed or changed nothing. Each of these has set lasting.
	if s.chunk.Idempotency == "" || !s.all.lasting {
		return false, nil
	}
	_, found, err := s.nextRecord()
	return found, err
}

// replayItem fills in the outcome of a write from its single record, if it has one. The lookup costs as much as the write, so
// it is skipped if all single records have expired, which is at the time Core.singlesUntil.
func (s *sharedCommit) replayItem(p *Prepared, i int) (done bool, err error) {
	if s.chunk.Idempotency == "" {
		return false, nil
	}
	if s.core.singlesUntil.Load() <= s.base.wallMs {
		s.skipsLookup = true
		return false, nil
	}
	done, err = s.core.replayed(p, &Transaction{Writes: s.chunk.Writes[i : i+1], Idempotency: ItemKey(s.chunk.Idempotency, s.chunk.Positions[i])})
	switch {
	case CodeOf(err) == IdempotencyReused:
		s.outcomes[i] = Outcome{Decided: true, Err: err}
	case done:
		s.outcomes[i] = Outcome{Decided: true, Result: p.replay.Results[0], Replayed: p.replay.Stamp}
	default:
		return false, err
	}
	s.all.lasting = true
	return true, nil
}

// addIdempotencyRecords adds the idempotency records for s.parts, the writes that change data. It skips those whose reads are
// stale, which are left for a later commit.
func (s *sharedCommit) addIdempotencyRecords(p *Prepared) {
	if s.chunk.Idempotency == "" {
		return
	}
	// Make the commit conflict with a concurrent attempt of the same request: one that stores the chunk's next record or, if
	// replayItem skipped its lookup, any commit that stores a single record.
	p.Reads, p.assumesNoSingles = append(p.Reads, guard(s.core.keys.Idempotency(s.recordHash))), s.skipsLookup
	var results []byte
	var prefix [chunkResultPrefixBytes]byte
	count := 0
	for i := range s.parts {
		part := &s.parts[i]
		if part.stale {
			continue
		}
		if results == nil {
			results = make([]byte, 0, len(s.parts)*(len(part.result.doc.key)+24))
		}
		binary.BigEndian.PutUint16(prefix[:], uint16(s.chunk.Positions[part.write]%ChunkItems))
		binary.BigEndian.PutUint64(prefix[2:], part.requestHash)
		results = appendResult(results, &part.result, prefix[:])
		count++
	}
	if count > 0 {
		storeRecord(s.core, p, s.recordHash, count, results, 0)
		if len(p.Body) > 0 && !p.Quiet {
			markItem(p, ItemKey(s.chunk.Idempotency, s.chunk.Positions[0]))
		}
	}
}

// noteSingle raises Core.singlesUntil to the expiry of a single record. The sequencer calls it when it stores one.
func noteSingle(c *Core, until int64) { c.singlesUntil.Store(max(c.singlesUntil.Load(), until)) }

// loadSingles sets Core.singlesUntil to the latest expiry in the store, because any stored record may be a single record.
func loadSingles(c *Core) error {
	space := c.keys.Space(nil, layout.Forgetting) // the idempotency records, ordered by expiry
	it, err := c.db.Scan(space, layout.End(space))
	if err != nil {
		return err
	}
	if it.Last() {
		if until, _, ok := layout.Tail(it.Key(), 8); ok {
			noteSingle(c, int64(binary.BigEndian.Uint64(until)))
		}
	}
	return it.Close()
}
