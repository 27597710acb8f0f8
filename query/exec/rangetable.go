package exec

import (
	"bytes"
	"cmp"
	"slices"
	"sort"
	"unsafe"

	"github.com/selvedge-db/selvedge/rows"
)

// rangeTable is a copy of some ranges of an index. It consists of runs, each sorted by the hash of the join key and then in the order
// of the index. Each run is more than twice as long as the next, so there are few.
type rangeTable struct {
	items      []rangeItem
	runs       []int         // where each begins in items
	text       []byte        // the entry and the document key of each item
	covered    []rows.Bounds // sorted, and apart from each other
	boundBytes int           // of covered
}

type rangeItem struct {
	hash             uint64
	offset           int
	entryLen, keyLen int32 // the primary index has no entries
}

// maxCoveredRanges bounds the cost of inserting a range.
const maxCoveredRanges = 1 << 13

func (t *rangeTable) key(i rangeItem) []byte {
	return t.text[i.offset+int(i.entryLen):][:i.keyLen:i.keyLen]
}

// position returns what bounds are compared with: the entry, or the key in the primary index.
func (t *rangeTable) position(i rangeItem) []byte {
	return slices.Clip(t.text[i.offset:][:cmp.Or(i.entryLen, i.keyLen)])
}

func (t *rangeTable) bytes() int64 {
	return int64(cap(t.text) + cap(t.items)*int(unsafe.Sizeof(rangeItem{})) + cap(t.covered)*int(unsafe.Sizeof(rows.Bounds{})) + t.boundBytes)
}

func (t *rangeTable) compare(a, b rangeItem) int {
	if a.hash != b.hash {
		return cmp.Compare(a.hash, b.hash)
	}
	return cmp.Or(bytes.Compare(t.position(a), t.position(b)), bytes.Compare(t.key(a), t.key(b))) // regions can share a unique entry
}

// isBelow reports whether a position lies before an upper bound, which may be nil.
func isBelow(position, upper []byte) bool { return upper == nil || bytes.Compare(position, upper) < 0 }

// firstGap returns the first part of a range that the table lacks, and its place in covered.
func (t *rangeTable) firstGap(b rows.Bounds) (gap rows.Bounds, at int, found bool) {
	gap = rows.Bounds{Lower: b.Lower, Upper: b.Upper}
	at = sort.Search(len(t.covered), func(i int) bool { return isBelow(b.Lower, t.covered[i].Upper) })
	if at < len(t.covered) && bytes.Compare(t.covered[at].Lower, b.Lower) <= 0 {
		if gap.Lower = t.covered[at].Upper; gap.Lower == nil {
			return gap, at, false
		}
		at++
	}
	if at < len(t.covered) && isBelow(t.covered[at].Lower, b.Upper) {
		gap.Upper = t.covered[at].Lower
	}
	return gap, at, isBelow(gap.Lower, gap.Upper)
}

// cover records that a result of firstGap was read.
func (t *rangeTable) cover(gap rows.Bounds, at int) {
	from, to := at, at
	if at > 0 && bytes.Equal(t.covered[at-1].Upper, gap.Lower) {
		from, gap.Lower = at-1, t.covered[at-1].Lower
	}
	if at < len(t.covered) && bytes.Equal(t.covered[at].Lower, gap.Upper) {
		to, gap.Upper = at+1, t.covered[at].Upper
	}
	for _, b := range t.covered[from:to] {
		t.boundBytes -= len(b.Lower) + len(b.Upper)
	}
	t.boundBytes += len(gap.Lower) + len(gap.Upper)
	t.covered = slices.Replace(t.covered, from, to, rows.Bounds{Lower: bytes.Clone(gap.Lower), Upper: bytes.Clone(gap.Upper)})
}

// addRun sorts the items from start on, together with the runs that are too short to stay apart from them.
func (t *rangeTable) addRun(start int) {
	if start == len(t.items) {
		return
	}
	for last := len(t.runs) - 1; last >= 0 && start-t.runs[last] <= 2*(len(t.items)-start); last-- {
		start, t.runs = t.runs[last], t.runs[:last]
	}
	t.runs = append(t.runs, start)
	slices.SortFunc(t.items[start:], t.compare)
}

// find returns the items of a hash within a covered range. The table must not change while the cursor is in use.
func (t *rangeTable) find(hash uint64, b rows.Bounds) *matchCursor {
	c, end := &matchCursor{table: t, reverse: b.Reverse}, len(t.items)
	for _, start := range slices.Backward(t.runs) {
		run := t.items[start:end]
		run = run[sort.Search(len(run), func(i int) bool {
			return run[i].hash > hash || run[i].hash == hash && bytes.Compare(t.position(run[i]), b.Lower) >= 0
		}):]
		if n := sort.Search(len(run), func(i int) bool { return run[i].hash > hash || !isBelow(t.position(run[i]), b.Upper) }); n > 0 {
			c.rest, c.count = append(c.rest, run[:n]), c.count+n
		}
		end = start
	}
	return c
}

// matchCursor merges parts of the runs of a table.
type matchCursor struct {
	table   *rangeTable
	rest    [][]rangeItem // none is empty
	count   int           // of all matches
	current rangeItem
	reverse bool
}

// beatsScan reports whether to look the matches up by key. A lookup costs as much as many rows of a scan.
func (c *matchCursor) beatsScan() bool {
	const fewMatches, lookupCost = 4, 16
	return c.count <= max(fewMatches, len(c.table.items)/lookupCost)
}

func (c *matchCursor) Next() bool {
	best := -1
	for i, run := range c.rest {
		next := run[0]
		if c.reverse {
			next = run[len(run)-1]
		}
		if best < 0 || c.table.compare(next, c.current) > 0 == c.reverse {
			best, c.current = i, next
		}
	}
	if best < 0 {
		return false
	}
	switch run := c.rest[best]; {
	case len(run) == 1:
		c.rest = slices.Delete(c.rest, best, best+1)
	case c.reverse:
		c.rest[best] = run[:len(run)-1]
	default:
		c.rest[best] = run[1:]
	}
	return true
}

func (c *matchCursor) Entry() []byte { return c.table.position(c.current) }
func (c *matchCursor) Key() []byte   { return c.table.key(c.current) }
func (c *matchCursor) Err() error    { return nil }
func (c *matchCursor) Close() error  { return nil }
