package redis

import (
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
)

const (
	// cursorEnd is above all cursors of a Keyspace, so nothing follows it.
	cursorEnd = 1 << 53
	// maxScanCount bounds a page. COUNT is only a hint in Redis too.
	maxScanCount = 100_000
	// smallContainer is the size up to which Redis gives all members in one page. Many programs rely on that.
	smallContainer = 128
)

type scanOptions struct {
	pattern  string
	count    int
	typeName string
	typed    bool
}

// cursor reads a number as strtoul does, where no digits are 0 and a negative number wraps around.
func (v *check) cursor(text string) uint64 {
	if text == "" {
		return 0
	}
	digits, negative := strings.CutPrefix(text, "-")
	if !negative {
		digits = strings.TrimPrefix(text, "+")
	}
	n, err := strconv.ParseUint(digits, 10, 64)
	v.require(err == nil, "ERR invalid cursor")
	if negative {
		return -n
	}
	return n
}

func (v *check) scanOptions(words []string, ofKeys bool) scanOptions {
	o := scanOptions{pattern: "*", count: 10}
	for ; len(words) > 1; words = words[2:] {
		switch {
		case is(words[0], "count"):
			count := v.integer(words[1])
			v.require(count > 0, errSyntax)
			o.count = int(min(count, maxScanCount))
		case is(words[0], "match"):
			o.pattern = v.pattern(words[1])
		case is(words[0], "type") && ofKeys:
			o.typeName, o.typed = words[1], true
		default:
			v.fail(errSyntax)
		}
	}
	v.require(len(words) == 0, errSyntax)
	return o
}

func page(next uint64, items Reply) Reply { return Array(Bulk(strconv.FormatUint(next, 10)), items) }

func scan(ks Keyspace, args []string) Reply {
	var v check
	cursor, o := v.cursor(args[1]), v.scanOptions(args[2:], true)
	if v.Failed() || cursor >= cursorEnd {
		return v.or(page(0, Array()))
	}
	var keys []string
	next := ks.ScanKeys(cursor, o.count, func(key string, t rediskey.Type) {
		if (!o.typed || is(o.typeName, t.String())) && Match(o.pattern, key) {
			keys = append(keys, key)
		}
	})
	slices.Sort(keys)
	return page(next, bulks(KindArray, keys))
}

func scanMembers(t rediskey.Type, f form) runner {
	return func(ks Keyspace, args []string) Reply {
		var v check
		key, cursor := args[1], v.cursor(args[2])
		size := v.size(ks, key, t)
		if size == 0 {
			return v.or(page(0, Array()))
		}
		o := v.scanOptions(args[3:], false)
		if v.Failed() || cursor >= cursorEnd {
			return v.or(page(0, Array()))
		}
		var entries []entry
		if cursor == 0 && size <= smallContainer {
			entries = collectAll(ks, key)
		} else {
			cursor = ks.ScanMembers(key, cursor, o.count, func(name, value string) { entries = append(entries, entry{name, value}) })
		}
		entries = slices.DeleteFunc(entries, func(e entry) bool { return !Match(o.pattern, e.name) })
		if t != rediskey.SortedSet {
			entries = sortedByName(entries)
		}
		return page(cursor, f.reply(KindArray, entries))
	}
}

func matchKeys(ks Keyspace, args []string) Reply {
	var v check
	pattern := v.pattern(args[1])
	var keys []string
	for cursor, more := uint64(0), !v.Failed(); more; more = cursor != 0 {
		cursor = ks.ScanKeys(cursor, maxScanCount, func(key string, _ rediskey.Type) {
			if Match(pattern, key) {
				keys = append(keys, key)
			}
		})
	}
	slices.Sort(keys)
	return v.or(bulks(KindArray, keys))
}
