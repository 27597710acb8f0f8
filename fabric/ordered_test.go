package fabric_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// told lists what an ordered feed can tell now.
func told(t testing.TB, feed *fabric.OrderedReader) (out []fabric.Message) {
	t.Helper()
	for {
		m, found, err := feed.Poll()
		if err != nil {
			t.Fatal(err)
		}
		if !found {
			return out
		}
		out = append(out, m)
	}
}

func (r *replica) ordered(token, collection string) *fabric.OrderedReader {
	r.t.Helper()
	feed, err := fabric.NewOrderedReader(r.core, token, collection)
	if err != nil {
		r.t.Fatalf("%s: ordered feed from %q: %v", r.name, token, err)
	}
	return feed
}

// wrote describes messages by what is the same at every location.
func wrote(messages []fabric.Message) string {
	var out strings.Builder
	for _, m := range messages {
		fmt.Fprintf(&out, "%s:", m.Transaction)
		for _, ch := range m.Changes {
			fmt.Fprintf(&out, " %s %s/%s", ch.Type, ch.Collection, ch.Key)
			for _, op := range ch.Operations {
				fmt.Fprintf(&out, " %s%v=%s", op.Type, op.Path, op.Value)
			}
		}
		out.WriteByte('\n')
	}
	return out.String()
}

// TestOrderedFeedsAreTheSame has two locations write at once and compares what their feeds tell, also when a reader goes on
// at the other one.
func TestOrderedFeedsAreTheSame(t *testing.T) {
	t.Parallel()
	a, b := newReplica(t, "a", 1), newReplica(t, "b", 2)
	a.found()
	a.join(b)
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "c", Type: fabric.DocumentCollection}, map[string]value.Value{"n": parse(t, `{"type":"counter","scale":1}`)}))
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "d", Type: fabric.DocumentCollection}, nil))
	all := []*replica{a, b}
	meet := func() {
		for range 3 {
			exchange(all)
			for _, r := range all {
				r.wall += 10
				r.renew()
			}
			for _, r := range all {
				r.learn(all)
			}
		}
	}
	meet()
	from := a.ordered("now", "").Token()
	for i := range 20 {
		r := all[i%2]
		r.wall += int64(i % 3)
		r.must(write(t, fabric.UpsertPatch, "c", fmt.Sprint("k", i%4), fmt.Sprintf(`{"n":%d,"by":"%s"}`, i, r.name)))
	}
	b.must(write(t, fabric.Remove, "c", "k1", ""))
	a.do(func() error { _, err := a.core.Truncate("d", a.wall); return err })
	if early := told(t, a.ordered(from, "")); len(early) > 1 {
		t.Errorf("before b has said anything, a tells %s", wrote(early))
	}
	meet()
	a.mustSchema(fabric.DropCollection("d"))
	one, other := told(t, a.ordered(from, "")), told(t, b.ordered(from, ""))
	if wrote(one) != wrote(other) || len(one) != 22 {
		t.Fatalf("a tells\n%sb tells\n%s", wrote(one), wrote(other))
	}
	for i := range one {
		if i > 0 && one[i-1].Transaction >= one[i].Transaction {
			t.Errorf("%s comes before %s", one[i-1].Transaction, one[i].Transaction)
		}
	}
	feed := a.ordered(from, "c")
	for i := range 7 {
		if m, found, err := feed.Poll(); err != nil || !found || m.Transaction != one[i].Transaction {
			t.Fatalf("%+v %v", m, err)
		}
	}
	if rest := told(t, b.ordered(feed.Token(), "")); wrote(rest) != wrote(one[7:]) {
		t.Errorf("after seven, b tells\n%s", wrote(rest))
	}
	if _, err := fabric.NewOrderedReader(a.core, a.feed("now", "").Opened().String(), ""); fabric.CodeOf(err) != fabric.BadArgument || !strings.Contains(err.Error(), "another order") {
		t.Errorf("a token of another feed: %v", err)
	}
	if last := one[len(one)-1]; last.Changes[0].Type != "truncate" && last.Changes[0].Type != "remove" {
		t.Errorf("the last is %+v", last)
	}
}
