package replicated

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/kvtest"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// Samples of format version 1. Later releases must be able to read them.
const (
	uint64Padding  = "\x00\x00\x00\x00\x00\x00\x00" // the seven leading zero bytes of a small big-endian uint64
	sampleBatch    = uint64Padding + "\x00" + "\x03\x00\x00\x00" + "\x01\x01k\x01v" + "\x00\x01a" + "\x0f\x01b\x01d"
	sampleRecord   = "\x01\x05" + uint64Padding + "\x02" + uint64Padding + "\x04" + "\x00\x00\x00\x00" + sampleBatch
	sampleEntry    = "\x01\x00" + uint64Padding + "\x03" + sampleRecord
	samplePosition = "\x01\x00" + uint64Padding + "\x07" + uint64Padding + "\x09" + uint64Padding + "\x02"
	sampleCopy     = "\x00\x00\x00\x1a" + samplePosition + "\x00\x00\x00\x11" + uint64Padding + "\x00\x01\x00\x00\x00\x01\x01k\x01v" + "\x00\x00\x00\x00"
	sampleSnapshot = `{"version":1,"meta":{"Version":1,"ID":"3-8","Index":8,"Term":3,"Peers":null,` +
		`"Configuration":{"Servers":[{"Suffrage":0,"ID":"id","Address":"id@address"}]},"ConfigurationIndex":1,"Size":8},"position":2}`
)

func wantText(t testing.TB, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestEncodingMatchesVersion1Samples(t *testing.T) {
	t.Parallel()
	m, log := newStateMachine(t), openLog(t)
	b := m.store.NewBatch()
	b.Set([]byte("k"), []byte("v"))
	b.Delete([]byte("a"))
	b.DeleteRange([]byte("b"), []byte("d"))
	data, err := pebble.TakeBatch(b)
	must(t, err)
	entry := &raft.Log{Index: 9, Term: 3, Data: record{batchRecord, 2, 4, 0, data}.encode()}
	must(t, log.StoreLogs([]*raft.Log{{Index: 8, Term: 3}, entry}))
	wantText(t, kvtest.Dump(t, log.db, entryKey(9), nil), "x"+uint64Padding+"\x09="+sampleEntry+" ")

	sink, err := (&snapshotStore{guardedLog{log, m.replica}}).Create(1, 8, 3, raft.Configuration{Servers: []raft.Server{{ID: "id", Address: "id@address"}}}, 1, nil)
	must(t, err)
	must(t, errors.Join(storeSync{m.replica, 2}.Persist(sink), sink.Close()))
	wantText(t, kvtest.Dump(t, log.db, nil, entryKey(0)), "s="+sampleSnapshot+" ")

	must(t, m.apply(entry))
	var stream strings.Builder
	must(t, SendCopy(m.store, &stream))
	wantText(t, stream.String(), sampleCopy)
}

func TestVersion1SamplesAreReadable(t *testing.T) {
	t.Parallel()
	cfg, db := soleMember(t), openStore(t)
	kvtest.Put(t, db, "s", sampleSnapshot, "vCurrentTerm", uint64Padding+"\x03", "x"+uint64Padding+"\x09", sampleEntry)
	kvtest.Put(t, cfg.Store, "a", "1", "c", "2", "d", "3", "\xffposition", strings.Replace(samplePosition, "\x09", "\x02", 1))
	var err error
	cfg.Log, err = OpenLog(db)
	must(t, err)
	wantText(t, kvtest.Dump(t, startOwner(t, cfg), nil, nil), "d=3 k=v ")

	store := openStore(t)
	must(t, ReceiveCopy(store, cfg.Log, testGroup, strings.NewReader(sampleCopy), func(int64) {}))
	wantText(t, kvtest.Dump(t, store, nil, nil), "k=v \xffposition="+samplePosition+" ")
}

func TestNewerFormatsAreRefused(t *testing.T) {
	t.Parallel()
	for _, header := range []string{"\x02\x05", "\x01\x06"} {
		m := newStateMachine(t)
		m.Apply(&raft.Log{Index: 3, Data: []byte(header + sampleRecord[2:])})
		wantError(t, m.replica.Err(), kv.ErrFormat)
	}
	db := openStore(t)
	kvtest.Put(t, db, snapshotKey, `{"version":2}`, positionKey, "\x02")
	_, err := OpenLog(db)
	wantError(t, err, kv.ErrFormat)
	_, err = PositionOf(db)
	wantError(t, err, kv.ErrFormat)
}

func addPrefixes(f *testing.F, samples ...string) {
	for _, sample := range samples {
		for length := range len(sample) + 1 {
			f.Add([]byte(sample[:length]))
		}
	}
}

// checkDecodeError fails the test unless err is nil, kv.ErrFormat or kv.ErrCorrupt, and reports whether it is nil.
func checkDecodeError(t *testing.T, err error) bool {
	if err != nil && !errors.Is(err, kv.ErrFormat) {
		wantError(t, err, kv.ErrCorrupt)
	}
	return err == nil
}

func FuzzDecoders(f *testing.F) {
	addPrefixes(f, sampleRecord, samplePosition, sampleEntry)
	f.Fuzz(func(t *testing.T, data []byte) {
		if r, err := decodeRecord(data); checkDecodeError(t, err) {
			wantText(t, string(r.encode()), string(data))
		}
		if p, err := decodePosition(data); checkDecodeError(t, err) {
			wantText(t, string(p.encode()[2:]), string(data[2:positionBytes]))
		}
		checkDecodeError(t, decodeEntry(1, data, new(raft.Log)))
	})
}

func FuzzBatch(f *testing.F) {
	addPrefixes(f, sampleBatch)
	f.Add([]byte(uint64Padding + "\x00\x01\x00\x00\x00\x16\x01k")) // a Pebble batch that would ingest an sstable
	store := openStore(f)
	f.Fuzz(func(t *testing.T, data []byte) {
		if b, err := decodeBatch(store, data); checkDecodeError(t, err) {
			must(t, store.ApplyUnsynced(b))
		}
	})
}

func FuzzReceiveCopy(f *testing.F) {
	f.Add([]byte(sampleCopy))
	f.Add([]byte(sampleCopy[:4+positionBytes] + "\xff\xff\xff\xff"))
	log := openLog(f)
	f.Fuzz(func(t *testing.T, data []byte) {
		store := openStore(t)
		received := ReceiveCopy(store, log, testGroup, bytes.NewReader(data), func(int64) {})
		if p, err := PositionOf(store); err != nil || log.CanReplayFrom(p) != (received == nil) {
			t.Errorf("the copy returned %v and left %+v, %v", received, p, err)
		}
	})
}
