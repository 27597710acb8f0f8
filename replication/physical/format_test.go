package physical

import (
	"errors"
	"maps"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// The samples must stay readable. They are of set a, which has logged one batch and handed the fabric to b.
const (
	sampleState    = `{"version":1,"set":"b","epoch":1,"readers":["a"],"payload":"e30=","logStart":0,"handedOver":true,"keepsLog":true}`
	samplePosition = "\x00\x00\x00\x00\x00\x00\x00_\x18\x12m\x05|]T\x03"
	sampleRecord   = "\x01O]\xa9xwj\x9d\xb1\x00\x02d3\x01v\x01\x02d1\x00\x02\x01i\x01j\x02\x01x\x00"
	sampleHandover = "\x01\xd1KO\xa3\u0765\x12L\x03\x006{\"set\":\"b\",\"epoch\":1,\"readers\":[\"a\"],\"payload\":\"e30=\"}"
	samplePartial  = `{"version":1,"set":"a","epoch":0,"readers":["b"],"logStart":0,"partial":true,"cursor":"ZDI=","copied":23}`
	sampleReply    = "j{\"Diverged\":false,\"End\":{\"Offset\":29,\"Hash\":15081235342397084236},\"Start\":null,\"HasPage\":true,\"Next\":null}\v\x00\x02d2\x00\x00\x02d3\x01v\x1d\x01O]\xa9xwj\x9d\xb1\x00\x02d3\x01v\x01\x02d1\x00\x02\x01i\x01j\x02\x01x\x00"
)

func TestFormats(t *testing.T) {
	t.Parallel()
	a, b := newSet(t, "a", ""), newSet(t, "b", "a")
	must(t, errors.Join(a.put("d1", "more than one page"), a.put("d2", "")))
	b.pull(a)
	partial := contents(t, b.disk, nil)["no\x00\x00\x00bs"]
	batch := a.store.NewBatch()
	batch.Set(a.key("d3"), []byte("v"))
	batch.Delete(a.key("d1"))
	batch.DeleteRange(a.key("i"), a.key("j"))
	batch.DeleteRange(a.key("x"), layout.End(a.prefix))
	_, err := a.store.Apply(batch)
	must(t, err)
	reply := a.answer(b.Request()).Encode()
	a.handOver(b)
	stored := contents(t, a.disk, nil)
	const log = "f\x00\x00\x00aP\x00\x00\x00\x00\x00\x00\x00"
	for _, c := range []struct{ got, want string }{
		{stored["no\x00\x00\x00as"], sampleState},
		{stored["no\x00\x00\x00ap"], samplePosition},
		{stored[log+"\x00"], sampleRecord},
		{stored[log+"\x1d"], sampleHandover},
		{partial, samplePartial},
		{string(reply), sampleReply},
	} {
		if c.got != c.want {
			t.Errorf("got %#+q, want %#+q", c.got, c.want)
		}
	}
	a.restart()
	if b.catchUp(a); !b.Status().Serving || !a.Status().HandedOver || !maps.Equal(b.data(), map[string]string{"d2": "", "d3": "v"}) {
		t.Errorf("%+v has %q", b.Status(), b.data())
	}
}

func TestOpenRefusesStateThatItCannotRead(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		suffix byte
		value  string
		want   error
	}{{stateSuffix, `{"version":2}`, kv.ErrFormat}, {stateSuffix, sampleState[:20], kv.ErrCorrupt}, {positionSuffix, samplePosition[:15], kv.ErrCorrupt}} {
		db := memory.New(memory.Options{})
		b := db.NewBatch()
		b.Set(stateKey(1, c.suffix), []byte(c.value))
		_, err := db.Apply(b)
		must(t, err)
		if _, err := Open(Config{DB: db, Set: "a"}); !errors.Is(err, c.want) {
			t.Errorf("%q: %v, want %v", c.value, err, c.want)
		}
	}
}

func FuzzDecodeReply(f *testing.F) {
	f.Add([]byte(sampleReply))
	f.Add(newSet(f, "a", "").answer(Request{Set: "b", Partial: true}).Encode())
	f.Fuzz(func(t *testing.T, message []byte) {
		reply, err := DecodeReply(message)
		if err != nil {
			return
		}
		b := newSet(t, "b", "a")
		before := contents(t, b.disk, nil)
		if b.Ingest(b.Request(), reply) != nil && !maps.Equal(before, contents(t, b.disk, nil)) {
			t.Error("a refused reply has changed the store")
		}
		b.restart()
	})
}

func FuzzReplay(f *testing.F) {
	f.Add([]byte(sampleRecord[recordHeaderBytes:]))
	f.Add([]byte(sampleHandover[recordHeaderBytes:]))
	f.Fuzz(func(t *testing.T, operations []byte) {
		db, prefix := memory.New(memory.Options{}), layout.Prefix(2)
		b, neighbours := db.NewBatch(), map[string]string{string(layout.Prefix(1)) + "\xff": "1", string(layout.Prefix(3)): "3"}
		for key, value := range neighbours {
			b.Set([]byte(key), []byte(value))
		}
		if replay(b, prefix, operations, new(Assignment)) != nil {
			return
		}
		_, err := db.Apply(b)
		must(t, err)
		outside := contents(t, db, nil)
		maps.DeleteFunc(outside, func(key, _ string) bool { return strings.HasPrefix(key, string(prefix)) })
		if !maps.Equal(outside, neighbours) {
			t.Errorf("the other fabrics have %q", outside)
		}
	})
}
