package fabric_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/series"
	"github.com/selvedge-db/selvedge/value"
)

// purgeRegion is a region (geo-partition) with two members, which stores every kind of data for two data subjects (persons):
// eu:canary and eu:kept. The tests erase eu:canary; the purge is the phase that deletes its remains from a member's logs and
// store.
type purgeRegion struct {
	*testing.T
	a, b    *replica
	all     []*replica
	erasure fabric.Erasure
}

func newPurgeRegion(t *testing.T, immediate bool) *purgeRegion {
	g := &purgeRegion{T: t, a: newReplica(t, "a", 1), b: newReplica(t, "b", 2)}
	g.all, g.erasure = []*replica{g.a, g.b}, fabric.Erasure{Subjects: []string{region.RecordKey("eu:canary")}, Now: immediate}
	g.a.region, g.b.region = "eu", "eu"
	g.a.open()
	g.a.found()
	g.a.join(g.b)
	placed := map[string]string{schema.ExtraPlacement: `{"here":["eu"]}`}
	readings, err := series.ParseDeclaration(parse(t, `{"time":"at","series":["who"],"values":["v"],"rollups":["1m"]}`))
	if err != nil {
		t.Fatal(err)
	}
	g.a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "people", Type: 2, Extra: placed, Events: true},
		map[string]value.Value{"credit": parse(t, `{"type":"counter","min":0}`)}))
	for _, spec := range []fabric.CollectionSpec{{Name: "readings", Extra: placed, Series: readings}, {Name: "chat", Extra: placed, Stream: &fabric.StreamSpec{}},
		{Name: "faults", Stream: &fabric.StreamSpec{}}, {Name: "chat-retained", Extra: map[string]string{fabric.RetainsOption: "true"}},
		{Name: fabric.SubjectsCollection, System: true}, {Name: "_timers", System: true}, {Name: "_functionreplies", System: true, Expires: true}} {
		spec.Type, spec.Model = 2, "DOC"
		g.a.mustSchema(fabric.CreateCollection(spec, nil))
	}
	for round := range 2 { // the first round's time-series points become stable before the second
		g.advanceTime(120_000)
		g.fill(g.a, round)
		g.fill(g.b, round)
	}
	exchange(g.all)
	return g
}

func (g *purgeRegion) advanceTime(ms int64) {
	for _, r := range g.all {
		r.wall += ms
		r.renew()
	}
	replicateAndMaintain(g.all)
}

func (g *purgeRegion) commit(r *replica, t fabric.Transaction) {
	g.Helper()
	if _, err := r.try(t); err != nil {
		g.Fatal(err)
	}
	r.seal()
	r.sync()
}

func (g *purgeRegion) fill(r *replica, round int) {
	t := fabric.Transaction{Idempotency: fmt.Sprint(r.name, round)}
	for _, who := range []string{"canary", "kept"} {
		put := func(op fabric.WriteOp, collection, key, format string, args ...any) {
			t.Writes = append(t.Writes, write(g.T, op, collection, key, fmt.Sprintf(format, args...)))
		}
		put(fabric.Upsert, "people", "eu:"+who, `{"mail":"%s@%s","credit":%d}`, who, t.Idempotency, 1+5*round)
		put(fabric.Insert, "readings", "", `{"who":"eu:%s:watch","at":%d,"v":1}`, who, r.wall-int64(r.self)*600_000)
		put(fabric.Upsert, "chat-retained", "eu=3A"+who, `{"key":"eu:%s","value":%q}`, who, r.name)
		put(fabric.Upsert, "_timers", who[:1], `{"value":{"remind":"people/eu:%s"}}`, who)
		put(fabric.Upsert, "_functionreplies", who[:1], `{"result":"%s@%s","expireAt":%d}`, who, r.name, r.wall/1000+600)
		g.park(r, who)
		r.publishKeyed("faults", keyedMessage{payload: "no such order (orders/eu:" + who + ")"})
	}
	g.commit(r, t)
	r.publishKeyed("chat", keyedMessage{key: "eu:kept"}, keyedMessage{key: "eu:canary:1", payload: "canary"}, keyedMessage{key: "eu:kept:2"})
	r.publishKeyed("chat", keyedMessage{key: "eu:canary"})
}

// park stores copies of a subject's message as a subscription and an MQTT session do for delayed delivery.
func (g *purgeRegion) park(r *replica, who string) {
	v := r.core.NewView(r.wall)
	defer func() { _ = v.Close() }()
	chat, _ := v.Collection("chat")
	message := codec.AppendMessage(codec.AppendMessagesHead(nil, codec.Producer{}, 1), &codec.Message{Key: []byte("eu:" + who)})
	cells := []state.Cell{{Key: []byte{fabric.ParkedCopyCells, who[0]}, Value: message}}
	g.commit(r, fabric.Transaction{Cells: []fabric.CellsWrite{{Table: fabric.PositionTable(chat, "reader"), Changes: state.Changes{Cells: cells}}}})
	delayed := state.Changes{Cells: []state.Cell{{Key: []byte{0, who[0]}, Value: message}}}
	g.commit(r, fabric.Transaction{Cells: []fabric.CellsWrite{{Table: fabric.CollectionTable(chat, fabric.SessionTablePrefix+"device"), Changes: delayed}}})
}

// closeSubject marks eu:canary as erased, which is the first step of an erasure.
func (g *purgeRegion) closeSubject() {
	g.a.must(write(g.T, fabric.Upsert, fabric.SubjectsCollection, g.erasure.Subjects[0], `{"state":"closed"}`))
	exchange(g.all)
}

func (g *purgeRegion) removeDocuments() {
	v := g.a.core.NewView(g.a.wall)
	defer func() { _ = v.Close() }()
	writes, err := g.erasure.Removals(v, 100)
	if err != nil {
		g.Fatal(err)
	}
	g.commit(g.a, fabric.Transaction{Writes: writes, IgnoreSubjects: true})
	exchange(g.all)
}

// runPurge steps p until it finishes or has to wait. No step may change the checksum by which members compare their data,
// because they purge at different times.
func (g *purgeRegion) runPurge(r *replica, p *fabric.Purge) *fabric.Purge {
	g.Helper()
	want := g.b.digest(r.wall).Hash
	for more := true; more; {
		r.do(func() (err error) { more, err = p.Step(r.core, r.wall); return err })
		if r.digest(r.wall).Hash != want {
			g.Fatalf("the digest of %s has changed", r.name)
		}
	}
	return p
}

// spacesWith returns the letters of the key spaces in which a text occurs. Package layout defines them: c is conflicts, d
// documents, l the log, m messages, o the changelog, p points, q pending compaction of merge metadata, v state tables and y
// idempotency records.
func (g *purgeRegion) spacesWith(r *replica, text string) string {
	it, err := r.db.Scan(nil, nil)
	if err != nil {
		g.Fatal(err)
	}
	defer func() { _ = it.Close() }()
	var letters []byte
	for it.Next() {
		if bytes.Contains(it.Key(), []byte(text)) || bytes.Contains(it.Value(), []byte(text)) {
			letters = append(letters, it.Key()[layout.PrefixLen])
		}
	}
	return string(slices.Compact(letters))
}

func (g *purgeRegion) hasMessages() bool {
	v := g.a.core.NewView(g.a.wall)
	defer func() { _ = v.Close() }()
	has, err := g.erasure.HasMessagesOrPoints(v)
	if err != nil {
		g.Fatal(err)
	}
	return has
}

func (g *purgeRegion) expectWait(what string) {
	g.Helper()
	if p := g.runPurge(g.a, g.erasure.Purge()); len(p.Done) > 0 || !strings.Contains(p.WaitsFor, what) {
		g.Fatalf("the purge has done %v and waits for %q, want a wait for %q", p.Done, p.WaitsFor, what)
	}
}

func (g *purgeRegion) expectPurged(r *replica) {
	g.Helper()
	if p := g.runPurge(r, g.erasure.Purge()); len(p.Done) != 1 || g.spacesWith(r, "canary") != "" {
		g.Fatalf("the purge at %s waits for %q, and leaves the subject in the spaces %q", r.name, p.WaitsFor, g.spacesWith(r, "canary"))
	}
}

// An erasure marks the subject, removes its documents, deletes its messages and points with Sweep, and deletes the rest with
// Purge. The name must then be in no record, and neither late dead letters nor a new member may bring it back.
func TestPurgeLeavesNothingOfASubject(t *testing.T) {
	t.Parallel()
	g := newPurgeRegion(t, true)
	g.expectWait("closes")
	if got := g.spacesWith(g.a, "canary"); got != "cdlmopqvy" {
		t.Errorf("before the purge, the subject is in the spaces %q", got)
	}
	g.closeSubject()
	g.advanceTime(1)
	g.removeDocuments()
	if !g.hasMessages() || g.runPurge(g.a, g.erasure.Sweep()) == nil || g.hasMessages() {
		t.Error("want messages or points before the sweep, and none after it")
	}
	g.expectWait("all members")
	g.advanceTime(1)
	for _, r := range g.all {
		g.expectPurged(r)
		r.crash()
		kept := r.keyedMessages("chat")
		if len(kept) != 8 || kept[1].index != 2 || r.count("readings") != 4 || r.count("faults") != 4 || g.spacesWith(r, "kept") != "cdmpvy" {
			t.Errorf("%s keeps %v, %d points and the spaces %q", r.name, kept, r.count("readings"), g.spacesWith(r, "kept"))
		}
	}
	g.park(g.a, "canary")
	g.a.publishKeyed("faults", keyedMessage{key: "eu:canary"})
	g.b.publishKeyed("faults", keyedMessage{key: "eu:canary"}, keyedMessage{key: "eu:kept"})
	c := newReplica(t, "c", 3)
	c.region, c.wall, g.all = "eu", g.a.wall, append(g.all, c)
	g.a.join(c)
	for _, ms := range []int64{1, 30 * 86_400_000} {
		g.advanceTime(ms)
		for _, r := range g.all {
			if r.digest(r.wall).Hash != c.digest(c.wall).Hash || g.spacesWith(r, "canary") != "" {
				t.Errorf("%s differs, or has the subject again in %q", r.name, g.spacesWith(r, "canary"))
			}
		}
	}
	if left := g.a.keyedMessages("chat"); len(left) > 0 {
		t.Errorf("retention leaves %v", left)
	}
}

// Without Erasure.Now, a purge waits for the log retention, the "history", to pass. If it then finds a document of the subject,
// that wait starts again. Later log entries survive the truncation.
func TestPurgeWaitsForDocumentsAndTheHistory(t *testing.T) {
	t.Parallel()
	g, day := newPurgeRegion(t, false), fabric.DefaultLimits().History.AgeMs
	g.closeSubject()
	g.advanceTime(1)
	g.expectWait("history")
	g.advanceTime(day)
	g.expectWait("a document of people")
	g.removeDocuments()
	g.advanceTime(1)
	g.expectWait("history")
	g.advanceTime(day - 1000)
	g.a.crash()
	g.a.must(write(t, fabric.Upsert, "people", "eu:recent", `{}`))
	g.a.publishKeyed("faults", keyedMessage{payload: `"eu:canary"`})
	g.advanceTime(1000)
	g.expectPurged(g.a)
	if got := g.spacesWith(g.a, "recent"); !strings.Contains(got, "l") || !strings.Contains(got, "o") {
		t.Errorf("a later write is only in the spaces %q", got)
	}
}

// newPurgeShard returns the shard to which the key canary hashes, and the whole key.
func newPurgeShard(t *testing.T) (g *purgeRegion, name string) {
	name = (&region.Placement{ShardBy: region.KeyField, Shards: 2}).WholeKeys("canary")[0]
	g = &purgeRegion{T: t, a: newReplica(t, "a", 1), erasure: fabric.Erasure{Subjects: []string{region.RecordKey(name)}, Now: true}}
	g.b = newReplica(t, "b", 2)
	g.all, g.a.region, g.b.region = []*replica{g.a, g.b}, name[:5], name[:5]
	g.a.open()
	g.a.found()
	g.a.join(g.b)
	for _, spec := range []fabric.CollectionSpec{{Name: "chat", Extra: map[string]string{schema.ExtraPlacement: `{"shardBy":"_key","shards":2}`}, Stream: &fabric.StreamSpec{}},
		{Name: "faults", Stream: &fabric.StreamSpec{}}, {Name: "chat-retained", Extra: map[string]string{fabric.RetainsOption: "true"}},
		{Name: fabric.SubjectsCollection, System: true}} {
		spec.Type, spec.Model = 2, "DOC"
		g.a.mustSchema(fabric.CreateCollection(spec, nil))
	}
	return g, name
}

func TestPurgeOfAShardFollowsBareKeys(t *testing.T) {
	t.Parallel()
	g, name := newPurgeShard(t)
	copies := []keyedMessage{{key: "canary"}, {payload: `{"event":{"key":"canary"}}`}, {key: fabric.JoinSubjects(name[:6]+"book", name)}, {key: "kept"}}
	g.a.publishKeyed("chat", keyedMessage{key: "canary"})
	g.a.publishKeyed("faults", copies...)
	g.a.must(write(t, fabric.Upsert, "chat-retained", "canary:lamp", `{"key":"canary/lamp"}`))
	g.a.must(write(t, fabric.Upsert, "chat-retained", "kept", `{"key":"kept"}`))
	g.closeSubject()
	g.removeDocuments()
	g.a.publishKeyed("faults", copies...)
	g.advanceTime(1)
	g.expectPurged(g.a)
	if faults, retained := g.a.count("faults"), g.a.count("chat-retained"); faults != 2 || retained != 1 {
		t.Errorf("%d faults and %d retained messages are left", faults, retained)
	}
}

func TestPurgeWaitsForBareKeysThatMayBeAnothers(t *testing.T) {
	t.Parallel()
	for _, home := range []string{"s1of2", "s2of2"} {
		g, name := newPurgeShard(t)
		g.erasure.Subjects = []string{region.RecordKey(region.SubjectInShard(name[:5], home+":canary"))}
		g.a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "users", Type: 2,
			Extra: map[string]string{schema.ExtraPlacement: `{"shardBy":"tenant","shards":2}`}}, nil))
		g.a.publishKeyed("chat", keyedMessage{key: "canary"}, keyedMessage{key: "canary", payload: `{"user":"` + home + `:canary"}`})
		g.closeSubject()
		g.a.publishKeyed("chat", keyedMessage{key: "canary"})
		g.advanceTime(1)
		pass := g.runPurge(g.a, g.erasure.Purge())
		if problem := pass.Held[g.erasure.Subjects[0]]; len(pass.Done) > 0 || !strings.HasPrefix(problem, "chat has") || g.a.count("chat") != 2 {
			t.Errorf("%s: done %v with %d messages and the problem %q", home, pass.Done, g.a.count("chat"), problem)
		}
		restore := g.erasure
		if restore.KeepsUnclear = true; len(g.runPurge(g.a, restore.Purge()).Done) != 1 {
			t.Errorf("%s: a restore waits", home)
		}
		g.a.mustSchema(fabric.DropCollection("chat"))
		g.advanceTime(1)
		if pass = g.runPurge(g.a, g.erasure.Purge()); len(pass.Done) != 1 {
			t.Errorf("%s: without the stream, the purge waits for %s", home, pass.WaitsFor)
		}
	}
}

func TestErasureSparesParkedMessagesOfOthers(t *testing.T) {
	t.Parallel()
	g, name := newPurgeShard(t)
	g.closeSubject()
	v := g.a.core.NewView(g.a.wall)
	defer func() { _ = v.Close() }()
	chat, _ := v.Collection("chat")
	for i, c := range []struct {
		key, payload string
		stays        bool
	}{{name[:6] + "bob/" + name, "", true}, {"bob", `{"event":{"key":"canary"}}`, true}, {"bob", name, true}, {"canary", "", false}} {
		marker := fmt.Sprint("marker", i)
		message := codec.AppendMessage(codec.AppendMessagesHead(nil, codec.Producer{}, 1), &codec.Message{Key: []byte(c.key), Payload: []byte(c.payload)})
		cells := []state.Cell{{Key: append([]byte{fabric.ParkedCopyCells}, marker...), Value: message}}
		g.commit(g.a, fabric.Transaction{Cells: []fabric.CellsWrite{{Table: fabric.PositionTable(chat, "reader"), Changes: state.Changes{Cells: cells}}}})
		g.advanceTime(1)
		if pass := g.runPurge(g.a, g.erasure.Purge()); len(pass.Done) != 1 || (g.spacesWith(g.a, marker) != "") != c.stays {
			t.Errorf("%+v: done %v, and found in %q", c, pass.Done, g.spacesWith(g.a, marker))
		}
	}
}

func TestNamesAreFoundAsWholeWords(t *testing.T) {
	t.Parallel()
	set := fabric.Erasure{Subjects: []string{region.RecordKey("eu:ana")}}.SubjectSet("eu")
	for text, want := range map[string]bool{"eu:ana": true, `"line\neu:ana"`: true, `"\u003ceu:ana"`: true, "(people/eu:ana).": true,
		"west-eu:ana": false, "s1eu:ana": false, `\nneu:ana`: false, "eu:anabel": false} {
		if got := set.NamedIn([]byte(text)) != ""; got != want {
			t.Errorf("%s: found is %v", text, got)
		}
	}
}

func TestPurgeMarkOfVersion1IsRead(t *testing.T) {
	t.Parallel()
	g := newPurgeRegion(t, false)
	g.closeSubject()
	g.advanceTime(1)
	// Version 1, origin 1, snapshot epoch 0, final, the time 2100-01-01, changelog record 1.
	sample := codec.AppendVarint(append(codec.AppendUint32([]byte{1}, 1), 0, 0, 0, 0, 1), 4_102_444_800_000)
	sample = codec.AppendVector(append(sample, 1), g.a.core.Stable())
	g.commit(g.a, fabric.Transaction{Records: []fabric.RecordWrite{{Key: "\x01purge/" + g.erasure.Subjects[0], Data: sample}}})
	g.expectWait("2100-01-02")
}
