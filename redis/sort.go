package redis

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
)

// sortedItemBytes is what a value of SORT takes in memory besides its text.
const sortedItemBytes = 64

// sortOptions are the arguments of SORT after its key.
type sortOptions struct {
	by            string // a pattern, or empty for the elements themselves
	unsorted      bool   // some BY has no asterisk
	alpha         bool
	descending    bool
	offset, count int64 // a negative count is no limit
	gets          []string
	stores        bool
	destination   string
}

func (v *check) sortOptions(words []string, mayStore bool) sortOptions {
	o := sortOptions{count: -1}
	for len(words) > 0 && !v.Failed() {
		used := 2
		switch word := words[0]; {
		case is(word, "asc") || is(word, "desc"):
			o.descending, used = is(word, "desc"), 1
		case is(word, "alpha"):
			o.alpha, used = true, 1
		case is(word, "limit") && len(words) > 2:
			o.offset, o.count, used = v.integer(words[1]), v.integer(words[2]), 3
		case is(word, "store") && len(words) > 1 && mayStore:
			o.stores, o.destination = true, words[1]
		case is(word, "by") && len(words) > 1:
			o.by, o.unsorted = words[1], o.unsorted || !strings.Contains(beforeZero(words[1]), "*")
		case is(word, "get") && len(words) > 1:
			o.gets = append(o.gets, words[1])
		default:
			v.fail(errSyntax)
			return o
		}
		words = words[used:]
	}
	return o
}

// beforeZero returns what a function of C sees of a text.
func beforeZero(text string) string {
	text, _, _ = strings.Cut(text, "\x00")
	return text
}

// sortKey returns SORT, or SORT_RO.
func sortKey(mayStore bool) runner {
	return func(ks Keyspace, args []string) Reply {
		var v check
		o := v.sortOptions(args[2:], mayStore)
		if v.Failed() {
			return v.Reply
		}
		t := ks.Type(args[1])
		if t == rediskey.String || t == rediskey.Hash || t == rediskey.Stream {
			return Error(errWrongType)
		}
		values := v.sortedValues(ks, v.sortedElements(ks, args[1], t, o), o.gets)
		if v.Failed() || !o.stores {
			return v.or(Array(values...))
		}
		entries := make([]entry, len(values))
		for i, value := range values {
			entries[i].value = value.Text
		}
		return storeResult(ks, "sortstore", o.destination, rediskey.List, entries)
	}
}

// sortedElement is an element with what it is compared by.
type sortedElement struct {
	element string
	score   float64
	text    string
	hasText bool
}

// sortedElements returns the elements within the limit, in their order.
func (v *check) sortedElements(ks Keyspace, key string, t rediskey.Type, o sortOptions) []sortedElement {
	size := ks.Size(key)
	limit := span{min(max(o.offset, 0), size), size}
	if o.count >= 0 {
		limit.to = limit.from + min(o.count, size-limit.from)
	}
	if o.unsorted && t != rediskey.Set {
		if o.descending {
			limit = span{size - limit.to, size - limit.from}
		}
		return elementsOf(collect(ks, key, limit, side(o.descending)), t)
	}
	if o.unsorted { // Redis leaves the order open, unless it stores the result or runs a script
		o.by, o.alpha = "", true
	}
	elements := elementsOf(collectAll(ks, key), t)
	if v.weigh(ks, elements, o); v.Failed() || ks.Err() != nil {
		return nil
	}
	slices.SortStableFunc(elements, func(a, b sortedElement) int {
		if o.descending {
			a, b = b, a
		}
		if !o.alpha {
			return cmp.Or(cmp.Compare(a.score, b.score), strings.Compare(a.element, b.element))
		}
		return cmp.Or(cmp.Compare(oneIf(a.hasText).Int, oneIf(b.hasText).Int), strings.Compare(a.text, b.text))
	})
	return elements[limit.from:limit.to]
}

func elementsOf(entries []entry, t rediskey.Type) []sortedElement {
	elements := make([]sortedElement, len(entries))
	for i, e := range entries {
		if elements[i].element = e.name; t == rediskey.List {
			elements[i].element = e.value
		}
	}
	return elements
}

func (v *check) weigh(ks Keyspace, elements []sortedElement, o sortOptions) {
	const smallestNormal = 0x1p-1022 // below it, C reports an underflow
	for i, charged := 0, 0; i < len(elements) && !v.Failed() && ks.Err() == nil; i++ {
		e := &elements[i]
		if e.text, e.hasText = e.element, true; o.by != "" {
			e.text, e.hasText = v.lookUp(ks, o.by, e.element, &charged)
		}
		if number := beforeZero(e.text); !o.alpha && number != "" {
			e.score = v.double(strings.TrimLeft(number, " \t\n\v\f\r"), errSortScore)
			v.require(e.score == 0 || math.Abs(e.score) >= smallestNormal, errSortScore)
		}
	}
}

const errSortScore = "ERR One or more scores can't be converted into double"

// sortedValues returns the value of each pattern for each element, or without patterns the elements.
func (v *check) sortedValues(ks Keyspace, elements []sortedElement, patterns []string) (values []Reply) {
	if len(patterns) == 0 {
		patterns = []string{"#"}
	}
	bytes, charged := 0, 0
	for _, e := range elements {
		for _, pattern := range patterns {
			value, found := v.lookUp(ks, pattern, e.element, &charged)
			if bytes += len(value) + sortedItemBytes; bytes > maxRepeatedBytes {
				v.fail(errReplyTooLarge)
			}
			if v.Failed() || ks.Err() != nil {
				return nil
			}
			values = append(values, bulkOrNull(value, found))
		}
	}
	return values
}

// lookUp is lookUpPattern within a budget, because the transaction keeps each key that it has read, also an absent one.
func (v *check) lookUp(ks Keyspace, pattern, element string, charged *int) (string, bool) {
	const keptBytes = 512
	if pattern != "#" {
		*charged += len(pattern) + len(element) + keptBytes
	}
	if *charged > maxRepeatedBytes {
		v.fail("ERR the patterns of SORT name too many keys: sort fewer elements, or use shorter patterns")
		return "", false
	}
	return lookUpPattern(ks, pattern, element)
}

// lookUpPattern puts an element in place of the first asterisk, and reads that string, or with -> a field of that hash.
func lookUpPattern(ks Keyspace, pattern, element string) (string, bool) {
	visible := beforeZero(pattern)
	if visible == "#" {
		return element, true
	}
	star := strings.IndexByte(visible, '*')
	if star < 0 {
		return "", false
	}
	t, suffix, name := rediskey.String, pattern[star+1:], ""
	if arrow := strings.Index(visible[star+1:], "->"); arrow >= 0 && star+1+arrow+2 < len(visible) {
		t, suffix, name = rediskey.Hash, suffix[:arrow], suffix[arrow+2:]
	}
	key := pattern[:star] + element + suffix
	if ks.Type(key) != t {
		return "", false
	}
	return ks.Get(key, t, name)
}
