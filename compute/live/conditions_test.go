package live_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/live"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/query/querytest"
	"github.com/selvedge-db/selvedge/query/querytest/memory"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// generator makes random queries over the collections c and d.
type generator struct{ env.Rand }

func (m generator) pick(list ...string) string { return list[env.Below(m.Rand, uint64(len(list)))] }

func (m generator) constant() string {
	return m.pick("0", "1", "2", "3", "4", `"k1"`, `"k2"`, `"c/k1"`, "null", "@p", "1.5", "2 - 1", "@p.a", "[1]")
}

func (m generator) filter(depth int) string {
	field := m.pick("x.a", "x.b", "x.o.a", "x.a", "x._key", "x._id", "x.list[0]")
	switch n := env.Below(m.Rand, 12); {
	case depth > 0 && n < 3:
		return "(" + m.filter(depth-1) + " " + m.pick("AND", "AND", "OR") + " " + m.filter(depth-1) + ")"
	case n == 3:
		return field + " IN [" + m.constant() + ", " + m.constant() + "]"
	case n == 4:
		return field + " IN " + m.pick("@list", "@p", "x.list")
	case n == 5:
		return "NOT (" + field + " == " + m.constant() + ")"
	case n == 6:
		return m.constant() + m.pick(" == ", " < ", " >= ", " IN ") + field
	case n == 8:
		return m.pick("x.list", "x.list[*]", "x.a") + m.pick(" ANY", " ANY", " ALL") + m.pick(" == "+m.constant(), " IN @list", " == @p.a")
	case n == 7:
		return field + m.pick(" < ", " >= ", " != ") + m.constant()
	}
	return field + m.pick(" == ", " == ", " > ", " <= ") + m.constant()
}

func (m generator) query() string {
	shape := m.pick(
		"FOR x IN c FILTER F RETURN x",
		"FOR x IN c FILTER F FILTER F RETURN x.b",
		"FOR x IN c SORT x.b, x._key FILTER F LIMIT 2 RETURN x",
		"FOR x IN c LIMIT 2 FILTER F RETURN x",
		"FOR x IN c FILTER F COLLECT a = x.b WITH COUNT INTO n RETURN [a, n]",
		"FOR x IN c COLLECT a = x.a INTO g FILTER a == 1 RETURN LENGTH(g)",
		"FOR y IN d FOR x IN c FILTER F AND y.a == x.b RETURN [x, y]",
		"FOR x IN c FOR y IN d FILTER y.a == 1 FILTER F RETURN [x, y]",
		"FOR x IN c FILTER F FOR y IN c FILTER y.a == 2 RETURN [x.b, y.b]",
		"FOR x IN c FILTER F RETURN [x, LENGTH(c)]",
		"FOR x IN c FILTER F RETURN [x, (FOR y IN c RETURN y.b)]",
		"RETURN LENGTH((FOR x IN c FILTER F RETURN 1))",
		"LET z = (FOR x IN c FILTER F RETURN x.b) FOR x IN d FILTER F RETURN [x, z]",
		"FOR x IN @@c FILTER F RETURN x",
		"FOR x IN c LET l = x.list FILTER F RETURN DISTINCT x.b",
	)
	for strings.Contains(shape, "FILTER F") {
		shape = strings.Replace(shape, "FILTER F", "FILTER "+m.filter(2), 1)
	}
	return shape
}

func (m generator) document(key string) value.Value {
	text := fmt.Sprintf(`{"_key":"%s","b":%d`, key, env.Below(m.Rand, 4))
	if env.Below(m.Rand, 5) > 0 {
		text += fmt.Sprintf(`,"a":%s,"o":{"a":%d},"list":[%d]`, m.pick("0", "1", "2", "3", "4", `"k1"`, "1.0", "null", "[1]"), env.Below(m.Rand, 5), env.Below(m.Rand, 5))
	}
	v, err := value.Parse([]byte(text+"}"), value.DefaultLimits)
	if err != nil {
		panic(err)
	}
	return v
}

// fixture holds live queries over changing data, and the matcher that finds the queries which a write may affect.
type fixture struct {
	*testing.T
	generator
	data    *memory.Data
	matcher *live.Matcher[int]
	texts   []string
	reads   []live.ReadSet
	results []string
	bind    map[string]value.Value
}

// usedParameters returns the bind parameters that a query text mentions.
func (w *fixture) usedParameters(text string) map[string]value.Value {
	bind := map[string]value.Value{}
	for name, v := range w.bind {
		if strings.Contains(text, "@"+name) {
			bind[name] = v
		}
	}
	return bind
}

func (w *fixture) result(text string) string {
	out := querytest.Naive(w.Context(), w.data, text, w.usedParameters(text))
	if out.Err != nil {
		w.Fatalf("%s: %v", text, out.Err)
	}
	return string(value.AppendJSON(nil, value.Array(out.Rows...)))
}

func (w *fixture) open(text string) {
	checked, err := querytest.Check(nil, text, w.usedParameters(text))
	if err != nil {
		w.Fatalf("%s: %v", text, err)
	}
	found := live.Conditions(checked, w.bind)
	reads := live.ReadSet{Collections: map[string]live.Filter{}}
	for _, name := range []string{"c", "d"} {
		if strings.Contains(text, "IN "+name+" ") || strings.Contains(text, "("+name+")") || name == "c" {
			reads.Collections[name] = found[name]
		}
	}
	w.matcher.Add(len(w.texts), reads)
	w.texts, w.reads, w.results = append(w.texts, text), append(w.reads, reads), append(w.results, w.result(text))
}

// writeRandom inserts, replaces or removes a random document, and returns the change.
func (w *fixture) writeRandom() live.Change {
	c := live.Change{Collection: w.pick("c", "c", "d"), Key: w.pick("k0", "k1", "k2", "k3", "k4", "k5")}
	t, err := w.data.Begin(w.Context())
	if err != nil {
		w.Fatal(err)
	}
	in, _ := t.Collection(c.Collection)
	write := rows.Write{Op: rows.Insert, Collection: in, Document: w.document(c.Key)}
	if row, found, err := t.Get(in, c.Key); err != nil {
		w.Fatal(err)
	} else if found {
		c.Before = slices.Clone(row.Text)
		write.Op, write.Key = rows.Replace, c.Key
		if env.Below(w.Rand, 3) == 0 {
			write.Op, write.Document = rows.Remove, value.Null()
		}
	}
	if _, err := t.Write(write); err != nil {
		w.Fatal(err)
	}
	if row, found, err := t.Get(in, c.Key); err != nil {
		w.Fatal(err)
	} else if found {
		c.After = slices.Clone(row.Text)
	}
	if err := t.Commit(w.Context(), rows.CommitOptions{}); err != nil {
		w.Fatal(err)
	}
	return c
}

// The matcher reports every query whose result a commit changes, and skips many of the unaffected ones.
func TestMatcherFindsAllAffectedQueries(t *testing.T) {
	t.Parallel()
	changed, skipped := 0, 0
	for seed := range uint64(8) {
		w := &fixture{T: t, generator: generator{env.Seeded(seed)}, data: memory.New(), matcher: live.NewMatcher[int](),
			bind: map[string]value.Value{"p": value.Int(int64(seed % 4)), "list": value.Array(value.Int(1), value.String("k3")), "@c": value.String("c")}}
		w.data.Create(rows.Collection{Name: "c"})
		w.data.Create(rows.Collection{Name: "d"})
		for range 25 {
			w.open(w.query())
		}
		for range 40 {
			c := w.writeRandom()
			hit := map[int]bool{}
			w.matcher.Match(&c, func(i int) { hit[i] = true })
			for i, text := range w.texts {
				now := w.result(text)
				switch {
				case now != w.results[i] && !hit[i]:
					t.Fatalf("seed %d: %s was not matched by a change of %s/%s from %s to %s", seed, text, c.Collection, c.Key, c.Before, c.After)
				case now != w.results[i]:
					changed++
				case !hit[i]:
					skipped++
				}
				w.results[i] = now
			}
			if i := int(env.Below(w.Rand, 25)); i%5 == 0 { // queries come and go
				w.matcher.Remove(i, w.reads[i])
				w.matcher.Add(i, w.reads[i])
			}
		}
		for i := range w.texts {
			w.matcher.Remove(i, w.reads[i])
		}
		if w.matcher.HasReaders("c") || w.matcher.HasReaders("d") {
			t.Errorf("seed %d: conditions are left without a query", seed)
		}
	}
	if changed < 300 || skipped < 2000 {
		t.Errorf("%d results changed, %d runs were skipped", changed, skipped)
	}
}
