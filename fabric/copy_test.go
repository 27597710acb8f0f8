package fabric_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/testrace"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/value"
)

// feedCopy is a copy of all collections that is maintained only from a change feed.
type feedCopy struct {
	name   string
	source *replica
	token  string
	docs   map[string]string // served text by id
	log    []string          // the changes received, for failure messages
}

// newFeedCopy starts a copy from the replica's current documents.
func newFeedCopy(name string, at *replica) *feedCopy {
	f := &feedCopy{name: name, source: at}
	f.restart()
	return f
}

// read applies the changes after the current token.
func (f *feedCopy) read() {
	for _, m := range ready(f.source.t, f.source.feed(f.token, "")) {
		for _, ch := range m.Changes {
			id := ch.Collection + "/" + ch.Key
			f.log = append(f.log, fmt.Sprintf("%s: %s %s %s", f.source.name, ch.Type, id, ch.Document))
			switch ch.Type {
			case "write":
				f.docs[id] = string(ch.Document)
			case "remove", "expire":
				delete(f.docs, id)
			case "drop":
				maps.DeleteFunc(f.docs, func(id, _ string) bool { return strings.HasPrefix(id, ch.Collection+"/") })
			}
		}
		f.token = m.Token.String()
	}
}

// differences compares the copy with the collections of the replica that it follows.
func (f *feedCopy) differences() (out string) {
	v := f.source.core.NewView(f.source.wall)
	defer func() { _ = v.Close() }()
	left := maps.Clone(f.docs)
	differ := func(id, has, want string) {
		out += fmt.Sprintf("%s follows %s: %s is %q, want %q\n", f.name, f.source.name, id, has, want)
		for _, line := range f.log {
			if strings.Contains(line, " "+id+" ") {
				out += "  " + line + "\n"
			}
		}
	}
	for _, c := range v.Collections() {
		if err := v.Each(c.Name, "", false, func(d fabric.Document) bool {
			if has, want := left[d.ID()], string(d.AppendServed(nil)); has != want {
				differ(d.ID(), has, want)
			}
			delete(left, d.ID())
			return true
		}); err != nil {
			f.source.t.Fatal(err)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(left)) {
		differ(id, left[id], "")
	}
	return out
}

// restart takes a new feed token and then copies the current documents.
func (f *feedCopy) restart() {
	f.token, f.docs = f.source.feed("now", "").Opened().String(), map[string]string{}
	v := f.source.core.NewView(f.source.wall)
	defer func() { _ = v.Close() }()
	for _, c := range v.Collections() {
		if err := v.Each(c.Name, "", false, func(d fabric.Document) bool {
			f.docs[d.ID()] = string(d.AppendServed(nil))
			return true
		}); err != nil {
			f.source.t.Fatal(err)
		}
	}
}

// checkFeedCopies lets the replicas converge, and checks that each copy ends up equal to the collections, at whichever replica it resumes.
func (p *planet) checkFeedCopies(copies []*feedCopy) {
	p.t.Helper()
	exchange(p.all)
	at := int64(0)
	for _, r := range p.all {
		at = max(at, r.wall, r.core.Progress(r.wall).Vouched.Millis()+1)
	}
	for _, r := range p.all {
		r.wall = at + 10_000 // all that expires has expired
		r.renew()
		r.upkeep()
	}
	for _, f := range copies {
		for _, r := range p.all {
			there := &feedCopy{f.name, r, f.token, maps.Clone(f.docs), slices.Clone(f.log)}
			there.read()
			if d := there.differences(); d != "" {
				p.t.Fatal(d)
			}
		}
	}
}

func TestFeedCopiesConvergeToCollections(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it compares many random runs, which takes too long")
	for seed := range testsize.Of[uint64](12, 40) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			p := newPlanet(t, 1000+seed, 2+int(seed%3))
			start := func(name string) *feedCopy {
				return &feedCopy{name: name, source: p.all[0], token: "start", docs: map[string]string{}}
			}
			stays, moves, again := start("the one that stays"), start("the one that moves"), start("the one that restarts")
			for range 250 {
				p.step()
				if p.rng.IntN(4) == 0 {
					stays.read()
				}
				if p.rng.IntN(6) == 0 {
					moves.source = p.all[p.rng.IntN(len(p.all))]
					moves.read()
				}
				if p.rng.IntN(20) == 0 {
					again.source = p.all[p.rng.IntN(len(p.all))]
					again.restart()
				}
			}
			p.checkFeedCopies([]*feedCopy{stays, moves, again})
		})
	}
}

// TestFeedReportsLateUpdateOfExpiredDocumentAsExpiry lets a document expire at one location before an earlier update from another location arrives.
func TestFeedReportsLateUpdateOfExpiredDocumentAsExpiry(t *testing.T) {
	t.Parallel()
	for _, reported := range []bool{true, false} {
		p := newPlanet(t, 77, 2)
		a, b := p.all[0], p.all[1]
		copies := []*feedCopy{{name: "a reader", source: a, token: "start", docs: map[string]string{}}, newFeedCopy("a reader of b", b)}
		a.must(write(t, fabric.Insert, "kv", "k", `{"value":1,"expireAt":`+itoa(wallBase/1000+5)+`}`))
		exchange(p.all)
		b.must(write(t, fabric.Update, "kv", "k", `{"value":2}`))
		a.wall += 6000
		if reported {
			a.upkeep()
		}
		exchange(p.all)
		messages := ready(t, a.feed("start", "kv"))
		if last := messages[len(messages)-1].Changes[0]; last.Type != "expire" || last.Document != nil {
			t.Errorf("reported %v: the last change is %+v, want an expire", reported, last)
		}
		p.checkFeedCopies(copies)
	}
}

// TestFeedExpiresDocumentRewrittenWithSameExpiry overwrites an expired document with one that has the same, already past, expiry time.
func TestFeedExpiresDocumentRewrittenWithSameExpiry(t *testing.T) {
	t.Parallel()
	p := newPlanet(t, 78, 1)
	a := p.all[0]
	reader := newFeedCopy("a reader", a)
	ended := `{"expireAt":` + itoa(wallBase/1000-5) + `}`
	a.must(write(t, fabric.Insert, "kv", "k", ended))
	reader.read()
	a.upkeep()
	a.must(write(t, fabric.Insert, "kv", "k", ended))
	p.checkFeedCopies([]*feedCopy{reader})
}

// TestConcurrentDropOfTTLIndexRestoresExpiredDocument drops a TTL index at one location after a document has expired only at the other. The
// document must reappear there, also in the feed.
func TestConcurrentDropOfTTLIndexRestoresExpiredDocument(t *testing.T) {
	t.Parallel()
	p := newPlanet(t, 79, 2)
	a, b := p.all[0], p.all[1]
	reader := newFeedCopy("a reader", a)
	a.must(write(t, fabric.Insert, "docs", "k", `{"a":1,"at":`+itoa(wallBase/1000+3)+`}`))
	exchange(p.all)
	a.wall += 30_000
	a.upkeep()
	if reader.read(); len(reader.docs) != 0 {
		t.Fatalf("expired, and the copy has %v", reader.docs)
	}
	var dropped fabric.Index
	b.mustSchema(fabric.DropIndex("docs", "gone", &dropped))
	exchange(p.all)
	if got := a.text("docs", "k"); got == "" {
		t.Fatal("the document does not show without the rule")
	}
	p.checkFeedCopies([]*feedCopy{reader})
}

// TestFeedReaderMovesBetweenLocations moves a feed reader between two locations that apply concurrent writes in different orders.
func TestFeedReaderMovesBetweenLocations(t *testing.T) {
	t.Parallel()
	p := newPlanet(t, 81, 2)
	a, b := p.all[0], p.all[1]
	a.must(fabric.NewWrite(fabric.Insert, "docs", "k", parse(t, `{"a":0}`)))
	exchange(p.all)
	reader := &feedCopy{name: "a reader", source: a, token: "start", docs: map[string]string{}}
	b.must(write(t, fabric.Update, "docs", "k", `{"b":"of b"}`))
	a.must(write(t, fabric.Update, "docs", "k", `{"a":9}`))
	reader.read() // the reader is now ahead of b
	reader.source = b
	reader.read()
	exchange(p.all)
	reader.read()
	if want := value.Int(9); !strings.Contains(reader.docs["docs/k"], `"a":`+want.Digits()+`,"b":"of b"`) {
		t.Errorf("the copy has %s", reader.docs["docs/k"])
	}
	p.checkFeedCopies([]*feedCopy{reader})
}
