package live

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/query/predicate"
	"github.com/selvedge-db/selvedge/value"
)

// rowRules are the conditions of a caller's roles. They all hide the field "secret".
type rowRules []*predicate.Condition

func newRowRules(t *testing.T, texts ...string) (out rowRules) {
	for _, text := range texts {
		c, err := predicate.NewCondition(text)
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, c)
	}
	return out
}

func (r rowRules) Hides(path value.Path) bool { return path[0] == "secret" }

func (r rowRules) Filters() (out [][]predicate.Part) {
	for _, c := range r {
		out = append(out, c.Parts())
	}
	return out
}

// reads returns the read set of a user, who is in two teams of their own.
func (r rowRules) reads(query Filter, user int) ReadSet {
	id := value.Int(int64(user))
	teams := value.Array(id, value.Int(int64(-user)))
	parameters := value.Object(value.Member{Name: predicate.Parameter("user"), Value: id}, value.Member{Name: predicate.Parameter("teams"), Value: teams})
	return ReadSet{Collections: map[string]Filter{"c": query.Under(r, parameters)}, Redact: func(_ string, doc value.Value) (value.Value, bool) {
		return doc.Without("secret"), slices.ContainsFunc(r, func(c *predicate.Condition) bool {
			bound, _ := c.Bind(value.Object().With("user", id).With("teams", teams))
			return bound.Holds(doc)
		})
	}}
}

func filterOf(condition string) Filter {
	return ConditionsOf("FOR n IN c FILTER "+condition+" RETURN n", value.Null())["c"]
}

func matches(m *Matcher[int], before, after string) []int {
	hit := map[int]bool{}
	m.Match(&Change{Collection: "c", Key: "k", Before: []byte(before), After: []byte(after)}, func(user int) { hit[user] = true })
	return slices.Sorted(maps.Keys(hit))
}

func TestWorkOfAWriteDoesNotGrowWithFollowers(t *testing.T) {
	t.Parallel()
	open := filterOf("n.done == false")
	shared := func(int) Filter { return open }
	own := func(user int) Filter { return filterOf(fmt.Sprint("n.done == false AND n.owner == ", user)) }
	document := func(user int) string {
		return fmt.Sprintf(`{"done":false,"org":1,"owner":%d,"readers":[0,%[1]d],"team":-%[1]d}`, user)
	}
	for _, c := range []struct {
		followers int
		query     func(user int) Filter
		rules     []string
	}{
		{30_000, shared, []string{"d.owner == @user"}},
		{100, own, []string{"d.org == 1"}},
		{100, shared, []string{"d.org == 1 AND d.team IN @teams"}},
		{100, shared, []string{"d.readers ANY IN @teams"}},
		{100, shared, []string{"d.readers[*] ANY == @user"}},
		{100, shared, []string{"@user IN d.readers"}},
		{100, shared, []string{"d.public == true", "d.org == 1 AND d.owner == @user"}},
	} {
		m, rules := NewMatcher[int](), newRowRules(t, c.rules...)
		for user := 1; user <= c.followers; user++ {
			m.Add(user, rules.reads(c.query(user), user))
		}
		if got := matches(m, document(70), document(80)); !slices.Equal(got, []int{70, 80}) {
			t.Errorf("%s: a change of the owner wakes %d queries", c.rules, len(got))
		}
		tested := 0
		m.readers["c"].eachCandidate(&version{content: value.Lazy([]byte(document(70)))}, func(int) { tested++ })
		if tested > 4 {
			t.Errorf("%s: a write tests %d queries", c.rules, tested)
		}
	}
}

// A caller that notices when its query runs must not learn from that what is hidden.
func TestOnlyVisibleContentWakesAQuery(t *testing.T) {
	t.Parallel()
	rules := newRowRules(t, "ABS(d.owner) == @user AND d._key == 'k'")
	for _, c := range []struct {
		filter, before, after string
		wakes                 int
	}{
		{"n.pin == 5", "", `{"owner":1,"pin":5}`, 1},
		{"n.pin == 5", `{"owner":1,"pin":5}`, "", 1},
		{"n.pin == 5", "", `{"owner":2,"pin":5}`, 0},
		{"n.pin == 5", `{"owner":1,"pin":4}`, `{"owner":2,"pin":5}`, 0},
		{"n.secret == null", "", `{"owner":1,"secret":5}`, 1},
		{"n.secret == 5", "", `{"owner":1,"secret":5}`, 1},
		{"n.secret == 5", "", `{"owner":1,"secret":6}`, 1},
	} {
		m := NewMatcher[int]()
		m.Add(1, rules.reads(filterOf(c.filter), 1))
		if got := matches(m, c.before, c.after); len(got) != c.wakes {
			t.Errorf("%+v: woke %v", c, got)
		}
	}
}

// Each comparison of a sharded key uses the form of its constant.
func TestBothFormsOfAKeyWakeAQuery(t *testing.T) {
	t.Parallel()
	for condition, key := range map[string]string{
		"n._key > 's1of3:b' AND n._key < 'm'":   "s2of3:a",
		"n._id >= 'c/x' AND n._id < 'c/s3of3:'": "s2of3:y",
		"n._key >= 'a' AND n._key < 'b'":        "s2of3:ana",
		"n._key == 's1of9:a'":                   "s2of3:s1of9:a",
	} {
		m, woken := NewMatcher[int](), false
		m.Add(1, ReadSet{Collections: map[string]Filter{"c": filterOf(condition)}})
		if m.Match(&Change{Collection: "c", Key: key, After: []byte("{}")}, func(int) { woken = true }); !woken {
			t.Errorf("%s misses %s", condition, key)
		}
	}
}

// Rules on the keys of a sharded collection are rewritten to call these functions.
func TestConvertedKeysAreIndexed(t *testing.T) {
	t.Parallel()
	for _, condition := range []string{"n._key == SHARD_KEY('ana', 3)", "n._key IN SHARD_KEYS(['ana'], -3)", "n._id IN VERTEX_IDS(['c/ana'], {c: 3})"} {
		for key, want := range map[string]bool{"s2of3:ana": true, "s2of3:bob": false} {
			if v := (version{change: &Change{Collection: "c", Key: key}}); v.passes(filterOf(condition)) != want {
				t.Errorf("%s for %s: want %v", condition, key, want)
			}
		}
	}
}
