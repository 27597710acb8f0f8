package fabric_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// drainOrdered returns the available messages of an ordered feed: a change feed in timestamp order, which is the same at every location.
func drainOrdered(t testing.TB, feed *fabric.OrderedReader) (out []fabric.Message) {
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

func (r *replica) orderedFeed(token, collection string) *fabric.OrderedReader {
	r.t.Helper()
	feed, err := fabric.NewOrderedReader(r.core, token, collection)
	if err != nil {
		r.t.Fatalf("%s: ordered feed from %q: %v", r.name, token, err)
	}
	return feed
}

// describeOperations formats the parts of messages that are identical at every location.
func describeOperations(messages []fabric.Message) string {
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

// TestOrderedFeedsMatchAcrossLocations compares the feeds of two locations after concurrent writes, also for a reader that resumes at the other location.
func TestOrderedFeedsMatchAcrossLocations(t *testing.T) {
	t.Parallel()
	a, b := newReplica(t, "a", 1), newReplica(t, "b", 2)
	a.found()
	a.join(b)
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "c", Type: fabric.DocumentCollection}, map[string]value.Value{"n": parse(t, `{"type":"counter","scale":1}`)}))
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "d", Type: fabric.DocumentCollection}, nil))
	all := []*replica{a, b}
	converge := func() {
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
	converge()
	from := a.orderedFeed("now", "").Token()
	for i := range 20 {
		r := all[i%2]
		r.wall += int64(i % 3)
		r.must(write(t, fabric.UpsertPatch, "c", fmt.Sprint("k", i%4), fmt.Sprintf(`{"n":%d,"by":"%s"}`, i, r.name)))
	}
	b.must(write(t, fabric.Remove, "c", "k1", ""))
	a.do(func() error { _, err := a.core.Truncate("d", a.wall); return err })
	if early := drainOrdered(t, a.orderedFeed(from, "")); len(early) > 1 {
		t.Errorf("before b has reported its progress, a delivers %s", describeOperations(early))
	}
	converge()
	a.mustSchema(fabric.DropCollection("d"))
	one, other := drainOrdered(t, a.orderedFeed(from, "")), drainOrdered(t, b.orderedFeed(from, ""))
	if describeOperations(one) != describeOperations(other) || len(one) != 22 {
		t.Fatalf("a delivers\n%sb delivers\n%s", describeOperations(one), describeOperations(other))
	}
	for i := range one {
		if i > 0 && one[i-1].Transaction >= one[i].Transaction {
			t.Errorf("%s comes before %s", one[i-1].Transaction, one[i].Transaction)
		}
	}
	feed := a.orderedFeed(from, "c")
	for i := range 7 {
		if m, found, err := feed.Poll(); err != nil || !found || m.Transaction != one[i].Transaction {
			t.Fatalf("%+v %v", m, err)
		}
	}
	if rest := drainOrdered(t, b.orderedFeed(feed.Token(), "")); describeOperations(rest) != describeOperations(one[7:]) {
		t.Errorf("after seven, b delivers\n%s", describeOperations(rest))
	}
	if _, err := fabric.NewOrderedReader(a.core, a.feed("now", "").Opened().String(), ""); fabric.CodeOf(err) != fabric.BadArgument || !strings.Contains(err.Error(), "a different order") {
		t.Errorf("a token of another feed: %v", err)
	}
	if last := one[len(one)-1]; last.Changes[0].Type != "truncate" && last.Changes[0].Type != "remove" {
		t.Errorf("the last is %+v", last)
	}
}
