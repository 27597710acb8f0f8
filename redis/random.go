package redis

import (
	"math"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
)

// scanFactor is about how many members a scan reads in the time of one look-up by index.
const scanFactor = 8

func randomBelow(ks Keyspace, n int64) int64 { return int64(ks.Random() % uint64(n)) }

// indexer returns access by index to a container, of which the caller will read count members.
func indexer(ks Keyspace, key string, size, count int64) func(int64) entry {
	if count >= size/scanFactor {
		if all := collectAll(ks, key); int64(len(all)) == size {
			return func(i int64) entry { return all[i] }
		}
	}
	return func(i int64) entry { return entryAt(ks, key, i) }
}

// sample chooses up to count different members. It is the shuffle of Fisher and Yates, which notes only the indexes that it moved.
func sample(ks Keyspace, key string, size, count int64) []entry {
	entries := make([]entry, min(count, size))
	at, moved := indexer(ks, key, size, count), map[int64]int64{}
	current := func(i int64) int64 {
		if to, ok := moved[i]; ok {
			return to
		}
		return i
	}
	for i := range int64(len(entries)) {
		j := i + randomBelow(ks, size-i)
		entries[i], moved[j] = at(current(j)), current(i)
	}
	return entries
}

func (v *check) sampleWithRepeats(ks Keyspace, key string, size, count int64) []entry {
	if v.require(count <= maxRepeats, "ERR value is out of range; ask for at most 1000000 random members at once"); v.Failed() {
		return nil
	}
	entries, at, bytes := make([]entry, count), indexer(ks, key, size, count), 0
	for i := range entries {
		entries[i] = at(randomBelow(ks, size))
		if bytes += len(entries[i].name) + len(entries[i].value); bytes > maxRepeatedBytes {
			v.fail(errReplyTooLarge)
			return nil
		}
	}
	return entries
}

// randomMembers returns SRANDMEMBER and its kin. The keyword, if there is one, asks for pairs.
func randomMembers(t rediskey.Type, keyword string, pairs form) runner {
	return func(ks Keyspace, args []string) Reply {
		var v check
		key, kind, f := args[1], KindArray, namesOnly
		if len(args) == 2 {
			if size := v.size(ks, key, t); size > 0 {
				return Bulk(entryAt(ks, key, randomBelow(ks, size)).name)
			}
			return v.or(Reply{})
		}
		v.require(keyword != "" || len(args) == 3, errSyntax)
		count := v.negatable(args[2])
		if len(args) > 3 {
			v.require(len(args) == 4 && is(args[3], keyword), errSyntax)
			v.require(max(count, -count) <= math.MaxInt64/2, "ERR value is out of range")
			kind, f = KindPairs, pairs
		}
		size := v.size(ks, key, t)
		switch {
		case size == 0:
			return v.or(Array())
		case count >= 0:
			return f.reply(kind, sample(ks, key, size, count))
		}
		entries := v.sampleWithRepeats(ks, key, size, -count)
		return v.or(f.reply(kind, entries))
	}
}

func spop(ks Keyspace, args []string) Reply {
	var v check
	key, count := args[1], int64(1)
	v.require(len(args) <= 3, errSyntax)
	if len(args) == 3 {
		count = v.atLeast(args[2], 0, errNegative)
	}
	size := v.size(ks, key, rediskey.Set)
	if v.Failed() || size == 0 && len(args) == 2 {
		return v.or(Reply{})
	}
	entries := sample(ks, key, size, count)
	claimAll(ks, key, rediskey.Set, entries)
	if size > 0 && count >= size {
		ks.Delete(key)
	} else {
		removeAll(ks, key, rediskey.Set, entries)
	}
	if len(entries) > 0 {
		notifyRemoval(ks, rediskey.Set, "spop", key)
	}
	if len(args) == 2 {
		return Bulk(entries[0].name)
	}
	return namesOnly.reply(KindSet, sortedByName(entries))
}

// randomkey takes the first key after a random cursor. Like that of Redis, the choice is not quite uniform.
func randomkey(ks Keyspace, _ []string) (chosen Reply) {
	for _, cursor := range [...]uint64{ks.Random() % cursorEnd, 0} {
		for more := true; more && chosen.Kind == KindNull; more = cursor != 0 {
			cursor = ks.ScanKeys(cursor, 1, func(key string, _ rediskey.Type) { chosen = Bulk(key) })
		}
	}
	return chosen
}
