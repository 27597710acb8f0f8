package query_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testrace"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/query/predicate"
	"github.com/selvedge-db/selvedge/query/querytest/memory"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

const (
	people     = 240
	duplicates = "FOR a IN p FOR b IN p FILTER a.email == b.email AND a._key < b._key "
)

// newPeople fills the collection p. Three documents share each email, which has no index.
func newPeople(t *testing.T) *bed {
	b := newBed(t, query.Limits{})
	b.data.Create(rows.Collection{Name: "p", Indexes: []*rows.Index{
		{Name: "n", Type: rows.Persistent, Fields: memory.Fields("n"), Unique: true},
		{Name: "team", Type: rows.Persistent, Fields: memory.Fields("team", "age")},
		{Name: "tags", Type: rows.Persistent, Fields: memory.Fields("tags[*]")},
	}})
	for i := range people {
		email := fmt.Sprintf([]string{`"e%d"`, `%d`, `[%d]`}[i%80%3], i%80)
		if i%80 == 79 {
			email = "null"
		}
		doc := fmt.Sprintf(`{"_key":"k%03d","email":%s,"n":%d,"team":%d,"age":%d,"tags":[%d,9],"on":true}`, i, email, i*7%people, i%4, i%7, i%5)
		if err := b.data.Put("p", parsed(t, doc)); err != nil {
			t.Fatal(err)
		}
	}
	return b
}

func (b *bed) rowsRead(r query.Request) int64 {
	b.Helper()
	s := b.start(r).Stats()
	return s.ScannedFull + s.ScannedIndex
}

func withoutRangeHash(r query.Request) query.Request {
	r.Options.Rules = []string{"-hash-join-ranges"}
	return r
}

// A join reads each document twice. With any added conditions the reads must stay a small multiple of that, where a range
// for each outer row takes up to 60 times as many. The rows and their order must be those of the plain ranges.
func TestRandomConditionsKeepJoinsLinear(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it compares many random runs, which takes too long")
	b, random := newPeople(t), rand.New(rand.NewPCG(1, 2))
	pick := func(list ...string) string { return list[random.IntN(len(list))] }
	quadratic := 0
	for range 30 {
		shape := pick("FOR a IN p FOR b IN p FILTER ? RETURN [a._key, b._key]", "FOR a IN p FOR b IN p FILTER ? RETURN [a.n, b]",
			"FOR a IN p RETURN (FOR b IN p FILTER ? RETURN b.n)",
			"FOR a IN p RETURN (FOR b IN p FILTER ? SORT "+pick("b._key", "b._key DESC", "b.n", "b.n DESC")+" LIMIT 2 RETURN b.n)")
		filter := pick("a.email == b.email", "b.email == a.email", "LOWER(a.email) == LOWER(b.email)", "b.n % 80 == a.n")
		for range 3 {
			added := strings.ReplaceAll(pick("a._key ? b._key", "b.n ? a.n", "b._key ? 'k100'", "b.n ? 99", "b.team ? a.team", "b.team == a.team",
				"b.team == 1 && b.age ? a.age", "b.team IN [0, 3]", "2 IN b.tags", "(b.team == 2 || b.n ? a.n)",
				"a.on == true && a.x == null && a.y == null"), "?", pick("<", "<=", ">", ">="))
			filter = pick(filter+" && "+added, added+" && "+filter)
			r := b.request(strings.Replace(shape, "?", filter, 1))
			const limit = 10 * people
			if read := b.rowsRead(r); read > limit {
				t.Errorf("%s reads %d rows, want at most %d", r.Text, read, limit)
			}
			plain := b.start(withoutRangeHash(r))
			want, _, _, err := plain.Next(t.Context(), nil, people*people)
			if err != nil {
				t.Fatal(err)
			}
			b.want(r, "["+string(want)+"]")
			r.Store = ruledStore{Store: r.Store}
			if b.want(r, "["+string(want)+"]"); b.rowsRead(r) > limit {
				t.Errorf("%s reads %d rows under row rules", r.Text, b.rowsRead(r))
			}
			if s := plain.Stats(); s.ScannedFull+s.ScannedIndex > limit {
				quadratic++
			}
		}
	}
	if quadratic < 30 {
		t.Errorf("only %d queries need the hash table", quadratic)
	}
}

func TestNarrowRangesBuildNoTable(t *testing.T) {
	t.Parallel()
	b := newPeople(t)
	r := b.request("FOR a IN p LIMIT 20 FOR b IN p FILTER a.email == b.email && b.n > a.n && b.n < a.n + 3 RETURN 1")
	if got := b.rowsRead(r); got > 60 {
		t.Errorf("%d rows were read", got)
	}
}

// The table does not fit beside the count at all, and must give way to the sort as that grows.
func TestRangeTableNeverExhaustsMemory(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it measures memory on large inputs")
	b := newPeople(t)
	for _, end := range []string{"COLLECT WITH COUNT INTO n RETURN n", "SORT a.n + b.n, a.n RETURN b.n"} {
		r := b.request(duplicates + end)
		r.Options.MemoryLimit = 1 << 20 // small limits are counted exactly
		want, need := b.rows(withoutRangeHash(r)), b.start(withoutRangeHash(r)).Stats().PeakMemoryUsage
		if peak := b.start(r).Stats().PeakMemoryUsage; peak <= need {
			t.Errorf("%s: the peak of %d bytes lacks the table", end, peak)
		}
		r.Options.MemoryLimit = need + 100
		b.want(r, want)
	}
}

func TestRangeTableAddsNoWarning(t *testing.T) {
	t.Parallel()
	b := newPeople(t)
	r := b.request("FOR a IN p RETURN (FOR b IN p FILTER b.n > a.n && 240 / b.n == a.age RETURN b.n)") // no range has n == 0
	r.Options.FailOnWarning = true
	b.want(r, b.rows(withoutRangeHash(r)))
}

// ruledStore claims to have row rules.
type ruledStore struct {
	rows.Store
	refusedKey string // its lookup fails
}

func (s ruledStore) Snapshot(ctx context.Context) (rows.Snapshot, error) {
	all, err := s.Store.Snapshot(ctx)
	return ruledSnapshot{all, s.refusedKey}, err
}

type ruledSnapshot struct {
	rows.Snapshot
	refusedKey string
}

func (s ruledSnapshot) Get(c *rows.Collection, key string) (rows.Row, bool, error) {
	if key == s.refusedKey {
		return rows.Row{}, false, errors.New("refused")
	}
	return s.Snapshot.Get(c, key)
}

func (ruledSnapshot) SeesAll(*rows.Collection) bool                  { return false }
func (ruledSnapshot) Shape() string                                  { return "ruled" }
func (ruledSnapshot) Parameters() value.Value                        { return value.Object() }
func (ruledSnapshot) Conditions(*rows.Collection) [][]predicate.Part { return nil }

func TestJoinScansIfALookupIsRefused(t *testing.T) {
	t.Parallel()
	b := newPeople(t)
	for _, order := range []string{"ASC", "DESC"} {
		r := b.request("FOR a IN p LIMIT 30 RETURN (FOR b IN p FILTER a.email == b.email AND a._key <= b._key SORT b._key " + order + " RETURN b.n)")
		want := b.rows(r)
		r.Store = ruledStore{r.Store, "k100"} // the second of three matches
		b.want(r, want)
	}
}

func TestJoinsThatKeepTheirRanges(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it repeats the same calls on many inputs, which takes too long")
	b := newPeople(t)
	check := func(name string, r query.Request) {
		if got, want := b.rowsRead(r), b.rowsRead(withoutRangeHash(r)); got != want {
			t.Errorf("%s: %d rows were read, want %d", name, got, want)
		}
	}
	check("write in a subquery", b.request("FOR a IN p RETURN (FOR b IN p FILTER a.email == b.email AND a._key < b._key UPDATE b WITH {seen: true} IN p)"))

	for _, outer := range []string{"FILTER a._key > 'k100'", "LIMIT 100"} {
		r := b.request("FOR a IN p " + outer + " FOR b IN p FILTER a.email == b.email AND a._key < b._key RETURN 1")
		if b.rowsRead(r) == b.rowsRead(withoutRangeHash(r)) {
			t.Errorf("%s builds no table", r.Text)
		}
		tx, err := r.Store.Begin(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		r.Transaction = tx
		check("a transaction that reads a part", r)
		_ = tx.Close()
	}
}

func TestJoinsStayLinearInWritesAndShards(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it repeats the same calls on many inputs, which takes too long")
	b := newPeople(t)
	check := func(name string, r query.Request) {
		if got := b.rowsRead(r); got > 10*people {
			t.Errorf("%s: %d rows were read", name, got)
		}
	}
	b.data.Create(rows.Collection{Name: "sharded", Placement: &region.Placement{ShardBy: "email", Shards: 2}})
	for i := range people {
		if err := b.data.Put("sharded", parsed(t, fmt.Sprintf(`{"_key":"s%dof2:k%03d","email":%[2]d}`, i%2+1, i))); err != nil {
			t.Fatal(err)
		}
	}
	r := b.request(strings.ReplaceAll(duplicates, "IN p", "IN sharded") + "RETURN 1")
	check("across shards", r)
	r.ExactKeys = true
	check("across shards, by whole keys", r)

	check("write", b.request(duplicates+"UPDATE b WITH {email: b._key} IN p"))
	r = b.request(duplicates + "RETURN 1")
	b.want(r, "[]")

	tx, err := r.Store.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = tx.Close() }()
	r.Transaction = tx
	check("transaction", r)
}
