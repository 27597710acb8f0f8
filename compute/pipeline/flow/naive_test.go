package flow_test

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// The naive evaluator is the reference model for version 2 of the pipeline language. It loops over all rows in their final
// order, and shares no code with the operators.

// naiveRow is a row of any stream. All have the fields k and v, so any query can read any other.
type naiveRow struct {
	at, k, v int64
	rank     int  // decides between rows of the same time
	right    bool // it belongs to the second input of its query
}

// naiveQuery is a query with its reference implementation. In text, $ stands for the first input, and t is the second. eval
// gets the rows of both, and must return rows with equal times in their final order.
type naiveQuery struct {
	text string
	eval func(rows []naiveRow) []naiveRow
}

// apply evaluates a query. Among rows with equal times, its results sort after all input messages.
func (q naiveQuery) apply(left, right []naiveRow) []naiveRow {
	rows := slices.Concat(left, right)
	for i := range rows {
		rows[i].right = i >= len(left)
	}
	slices.SortFunc(rows, func(a, b naiveRow) int { return cmp.Or(cmp.Compare(a.at, b.at), a.rank-b.rank) })
	out := q.eval(rows)
	for i := range out {
		out[i].rank = 1<<30 + i
	}
	return out
}

func where(rows []naiveRow, keep func(naiveRow) bool) []naiveRow {
	return slices.DeleteFunc(slices.Clone(rows), func(x naiveRow) bool { return !keep(x) })
}

// unary is a query that reads only its first input.
func unary(text string, eval func([]naiveRow) []naiveRow) naiveQuery {
	return naiveQuery{text, func(rows []naiveRow) []naiveRow { return eval(where(rows, func(x naiveRow) bool { return !x.right })) }}
}

const (
	naiveKeys = 3
	// mixTotals is a SELECT list that combines several aggregates into one checksum.
	mixTotals = "k, (count() + 3 * sum(v) + 5 * first(v) + 7 * last(v) + 11 * min(v) + 13 * distinctCount(v)) % 9973 AS v FROM $ "
	// mixLists computes the same checksum with aggregates that return lists.
	mixLists = "k, (count() + 3 * sum(v) + 5 * list:get(list:collect(v), 0) + 7 * last(v) + 11 * min(v) + 13 * list:size(unionSet(list:create(v)))) % 9973 AS v FROM $ "
)

// groupRow returns the result of mixTotals for the key k, or nil if no row has that key.
func groupRow(rows []naiveRow, k, at int64) []naiveRow {
	if rows = where(rows, func(x naiveRow) bool { return x.k == k }); len(rows) == 0 {
		return nil
	}
	v, distinct := 5*rows[0].v+7*rows[len(rows)-1].v, map[int64]bool{}
	for _, x := range rows {
		v, distinct[x.v] = v+1+3*x.v, true
	}
	return []naiveRow{{at: at, k: k, v: (v + 11*slices.Min(slices.Collect(maps.Keys(distinct))) + 13*int64(len(distinct))) % 9973}}
}

func groupRows(rows []naiveRow, at int64) (out []naiveRow) {
	for k := range int64(naiveKeys) {
		out = append(out, groupRow(rows, k, at)...)
	}
	return out
}

// inPeriods applies eval to each time window of the given size. A window starts every hop milliseconds.
func inPeriods(size, hop int64, eval func(rows []naiveRow, last int64) []naiveRow) func([]naiveRow) []naiveRow {
	return func(rows []naiveRow) (out []naiveRow) {
		for end := hop; len(rows) > 0 && end-size <= rows[len(rows)-1].at; end += hop {
			out = append(out, eval(where(rows, func(x naiveRow) bool { return end-size <= x.at && x.at < end }), end-1)...)
		}
		return out
	}
}

// inBatches evaluates each full batch of rows.
func inBatches(size int, eval func(rows []naiveRow, last int64) []naiveRow) func([]naiveRow) []naiveRow {
	return func(rows []naiveRow) (out []naiveRow) {
		for ; len(rows) >= size; rows = rows[size:] {
			out = append(out, eval(rows[:size], rows[size-1].at)...)
		}
		return out
	}
}

const unlimited = 1 << 30

func naiveSliding(length int, size int64) func([]naiveRow) []naiveRow {
	return func(rows []naiveRow) (out []naiveRow) {
		for i, x := range rows {
			out = append(out, groupRow(where(rows[max(0, i+1-length):i+1], func(y naiveRow) bool { return x.at-y.at < size }), x.k, x.at)...)
		}
		return out
	}
}

func naiveSessions(rows []naiveRow) (out []naiveRow) {
	for k := range int64(naiveKeys) {
		own, first := where(rows, func(x naiveRow) bool { return x.k == k }), 0
		for i, x := range own {
			if i == len(own)-1 || own[i+1].at-x.at >= 40 {
				out, first = append(out, groupRow(own[first:i+1], k, x.at)...), i+1
			}
		}
	}
	return out
}

func withTime(rows []naiveRow, at int64) (out []naiveRow) {
	for _, x := range rows {
		out = append(out, naiveRow{at: at, k: x.k, v: x.v})
	}
	return out
}

// mixPair is a SELECT list that combines the rows a and b of a join or pattern into one checksum.
const mixPair = "coalesce(a.k, b.k) AS k, (coalesce(a.v, 17) * 101 + coalesce(b.v, 19)) % 9973 AS v FROM "

// pairRow returns the row of mixPair.
func pairRow(at, k, a, b int64) naiveRow { return naiveRow{at: at, k: k, v: (a*101 + b) % 9973} }

// naiveJoin joins windows of time. A size of 0 is no window.
func naiveJoin(kind string, leftSize, rightSize int64) naiveQuery {
	size, window := map[bool]int64{false: leftSize, true: rightSize}, map[bool]string{}
	for side, ms := range size {
		if ms > 0 {
			window[side] = fmt.Sprintf("WINDOW SLIDING_TIME(%d ms)", ms)
		}
	}
	text := fmt.Sprintf("%s$ %s AS a %s JOIN t %s AS b ON a.k == b.k", mixPair, window[false], kind, window[true])
	return naiveQuery{text, func(rows []naiveRow) (out []naiveRow) {
		matched := map[naiveRow]bool{}
		for i, x := range rows {
			for _, y := range rows[:i] {
				if x.right != y.right && x.k == y.k && x.at-y.at < max(1, size[y.right]) {
					v := map[bool]int64{x.right: x.v, y.right: y.v}
					out, matched[x], matched[y] = append(out, pairRow(x.at, x.k, v[false], v[true])), true, true
				}
			}
		}
		for _, x := range where(rows, func(x naiveRow) bool { return !matched[x] && !x.right && kind != "" }) {
			out = append(out, pairRow(x.at+max(0, leftSize-1), x.k, x.v, 19))
		}
		for _, x := range where(rows, func(x naiveRow) bool { return !matched[x] && x.right && kind == "FULL OUTER" }) {
			out = append(out, pairRow(x.at+max(0, rightSize-1), x.k, 17, x.v))
		}
		return out
	}}
}

// naiveLengthJoin is a left join of the last two rows of each side.
func naiveLengthJoin(rows []naiveRow) (out []naiveRow) {
	last, matched := map[bool][]naiveRow{}, map[naiveRow]bool{}
	for _, x := range rows {
		for _, y := range where(last[!x.right], func(y naiveRow) bool { return y.k == x.k }) {
			v := map[bool]int64{x.right: x.v, y.right: y.v}
			out, matched[x], matched[y] = append(out, pairRow(x.at, x.k, v[false], v[true])), true, true
		}
		if last[x.right] = append(last[x.right], x); len(last[x.right]) > 2 {
			if y := last[x.right][0]; !y.right && !matched[y] {
				out = append(out, pairRow(x.at, y.k, y.v, 19))
			}
			last[x.right] = last[x.right][1:]
		}
	}
	return out
}

// naivePattern begins a match with each row of the first input. complete gets the rows of the next 60 ms, and returns the last row of the match.
func naivePattern(text string, complete func(a naiveRow, later []naiveRow) (b naiveRow, found bool)) naiveQuery {
	return naiveQuery{text, func(rows []naiveRow) (out []naiveRow) {
		for i, a := range rows {
			if b, found := complete(a, where(rows[i+1:], func(x naiveRow) bool { return x.at-a.at <= 60 })); found && !a.right {
				out = append(out, pairRow(b.at, a.k, a.v, b.v))
				out[len(out)-1].rank = b.rank
			}
		}
		slices.SortStableFunc(out, func(a, b naiveRow) int { return a.rank - b.rank })
		return out
	}}
}

// nthPartner finds the nth later row of the second input with the same key.
func nthPartner(n int) func(naiveRow, []naiveRow) (naiveRow, bool) {
	return func(a naiveRow, later []naiveRow) (naiveRow, bool) {
		if later = where(later, func(x naiveRow) bool { return x.right && x.k == a.k }); len(later) >= n {
			return later[n-1], true
		}
		return naiveRow{}, false
	}
}

func naivePatterns() []naiveQuery {
	return []naiveQuery{
		naivePattern(mixPair+"EVERY a=$ -> b=t[k == a.k] WITHIN 60 ms", nthPartner(1)),
		naivePattern(mixPair+"EVERY a=$ -> c=t[k == a.k]<2> -> b=t[k == a.k] WITHIN 60 ms", nthPartner(3)),
		naivePattern(mixPair+"EVERY a=$, b=t[k == a.k] WITHIN 60 ms", func(a naiveRow, later []naiveRow) (naiveRow, bool) {
			return nthPartner(1)(a, later[:min(1, len(later))])
		}),
		naivePattern(mixPair+"EVERY a=$ -> b=$[v > a.v] WITHIN 60 ms", func(a naiveRow, later []naiveRow) (naiveRow, bool) {
			later = where(later, func(x naiveRow) bool { return !x.right && x.v > a.v })
			return cmp.Or(later...), len(later) > 0
		}),
		naivePattern("a.k AS k, a.v * 101 % 9973 AS v FROM EVERY a=$ -> NOT t[k == a.k] FOR 40 ms", func(a naiveRow, later []naiveRow) (naiveRow, bool) {
			b, found := nthPartner(1)(a, later)
			return naiveRow{at: a.at + 40, rank: int(a.k)}, !found || b.at >= a.at+40
		}),
	}
}

func naiveQueries() []naiveQuery {
	return append(naivePatterns(),
		unary(mixTotals+"WINDOW TUMBLING_TIME(50 ms) GROUP BY k", inPeriods(50, 50, groupRows)),
		unary(mixLists+"WINDOW TUMBLING_TIME(70 ms) GROUP BY k", inPeriods(70, 70, groupRows)),
		unary(mixTotals+"WINDOW HOPPING_TIME(93 ms, 31 ms) GROUP BY k", inPeriods(93, 31, groupRows)),
		unary(mixLists+"WINDOW HOPPING_TIME(100 ms, 50 ms) GROUP BY k", inPeriods(100, 50, groupRows)),
		unary(mixTotals+"WINDOW TUMBLING_LENGTH(4) GROUP BY k", inBatches(4, groupRows)),
		unary(mixTotals+"WINDOW SLIDING_TIME(50 ms) GROUP BY k", naiveSliding(unlimited, 50)),
		unary(mixTotals+"WINDOW SLIDING_LENGTH(5) GROUP BY k", naiveSliding(5, unlimited)),
		unary(mixTotals+"WINDOW SESSION(40 ms) GROUP BY k", naiveSessions),
		unary("k, v FROM $ OUTPUT ALL EVERY 3 EVENTS", inBatches(3, withTime)),
		unary("k, v FROM $ OUTPUT FIRST EVERY 30 ms", inPeriods(30, 30, func(rows []naiveRow, _ int64) []naiveRow { return rows[:min(1, len(rows))] })),
		unary("k, v FROM $ OUTPUT LAST EVERY 30 ms", inPeriods(30, 30, func(rows []naiveRow, at int64) []naiveRow { return withTime(rows[max(0, len(rows)-1):], at) })),
		unary(mixTotals+"GROUP BY k OUTPUT ALL EVERY 30 ms", func(rows []naiveRow) []naiveRow {
			return inPeriods(30, 30, withTime)(naiveSliding(unlimited, unlimited)(rows))
		}),
		naiveJoin("", 40, 20), naiveJoin("", 30, 0), naiveJoin("LEFT", 0, 20), naiveJoin("FULL OUTER", 21, 11),
		naiveQuery{mixPair + "$ WINDOW SLIDING_LENGTH(2) AS a LEFT JOIN t WINDOW SLIDING_LENGTH(2) AS b ON a.k == b.k", naiveLengthJoin},
	)
}
