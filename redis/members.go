package redis

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
)

// entry is a member of a container, as a Keyspace has it.
type entry struct{ name, value string }

// side is an end of a list or sorted set.
type side bool

const (
	front side = false
	back  side = true
)

// choose returns the name of an event at this end.
func (s side) choose(atFront, atBack string) string {
	if s == back {
		return atBack
	}
	return atFront
}

// collect returns the members of a span, beginning at one of its ends.
func collect(ks Keyspace, key string, s span, from side) []entry {
	if s.size() == 0 {
		return nil
	}
	first := s.from
	if from == back {
		first = s.to - 1
	}
	entries := make([]entry, 0, s.size())
	ks.Range(key, first, from == back, func(name, value string) bool {
		entries = append(entries, entry{name, value})
		return int64(len(entries)) < s.size()
	})
	return entries
}

func collectAll(ks Keyspace, key string) []entry {
	return collect(ks, key, span{0, ks.Size(key)}, front)
}

// entryAt returns the member with an index. It is empty if the Keyspace has failed.
func entryAt(ks Keyspace, key string, index int64) (e entry) {
	ks.Range(key, index, false, func(name, value string) bool {
		e = entry{name, value}
		return false
	})
	return e
}

func sortedByName(entries []entry) []entry {
	slices.SortFunc(entries, func(a, b entry) int { return strings.Compare(a.name, b.name) })
	return entries
}

func removeAll(ks Keyspace, key string, t rediskey.Type, entries []entry) {
	for _, e := range entries {
		ks.Remove(key, t, e.name)
	}
}

func claimAll(ks Keyspace, key string, t rediskey.Type, entries []entry) {
	for _, e := range entries {
		ks.Claim(key, t, e.name, e.value)
	}
}

// removeSpan deletes the key if the span is all of it, which the limits of a transaction do not bound.
func removeSpan(ks Keyspace, key string, t rediskey.Type, s span) {
	if s.size() > 0 && s.size() == ks.Size(key) {
		ks.Delete(key)
		return
	}
	removeAll(ks, key, t, collect(ks, key, s, front))
}

// replace gives a key of any type new members and no expiry.
func replace(ks Keyspace, key string, t rediskey.Type, entries []entry) Reply {
	ks.Delete(key)
	for i, e := range entries {
		if t == rediskey.List {
			ks.Insert(key, int64(i), e.value)
		} else {
			ks.Put(key, t, e.name, e.value)
		}
	}
	return Integer(int64(len(entries)))
}

// storeResult is replace for the destination of a command, with its event.
func storeResult(ks Keyspace, event, key string, t rediskey.Type, entries []entry) Reply {
	if len(entries) == 0 {
		deleteKey(ks, key)
		return Integer(0)
	}
	size := replace(ks, key, t, entries)
	notify(ks, classOf(t), event, key)
	return size
}

// form says what a reply has of each member.
type form uint8

const (
	namesOnly form = iota
	valuesOnly
	namesAndValues
	namesAndScores
	namesAndScoreTexts // as ZSCAN has them also in RESP3
)

func (f form) reply(kind Kind, entries []entry) Reply {
	items := make([]Reply, 0, len(entries))
	for _, e := range entries {
		if f != valuesOnly {
			items = append(items, Bulk(e.name))
		}
		switch f {
		case valuesOnly, namesAndValues:
			items = append(items, Bulk(e.value))
		case namesAndScores:
			items = append(items, Double(e.score()))
		case namesAndScoreTexts:
			items = append(items, Bulk(Double(e.score()).Text))
		}
	}
	return Reply{Kind: kind, Items: items}
}

func countMembers(t rediskey.Type) runner {
	return func(ks Keyspace, args []string) Reply {
		var v check
		return v.or(Integer(v.size(ks, args[1], t)))
	}
}

func (v *check) size(ks Keyspace, key string, t rediskey.Type) int64 {
	if !v.holds(ks, key, t) {
		return 0
	}
	return ks.Size(key)
}

func hasMember(t rediskey.Type) runner {
	return func(ks Keyspace, args []string) Reply {
		var v check
		_, found := v.get(ks, args[1], t, args[2])
		return v.or(oneIf(found))
	}
}

func oneIfFound(_ string, found bool) Reply { return oneIf(found) }

func lookUpMembers(t rediskey.Type, reply func(value string, found bool) Reply) runner {
	return func(ks Keyspace, args []string) Reply {
		var v check
		if v.holds(ks, args[1], t); v.Failed() {
			return v.Reply
		}
		return lookUpAll(args[2:], func(name string) Reply { return reply(ks.Get(args[1], t, name)) })
	}
}

func removeMembers(command string, t rediskey.Type) runner {
	return func(ks Keyspace, args []string) Reply {
		var v check
		if !v.holds(ks, args[1], t) {
			return v.or(Integer(0))
		}
		removed := countIf(args[2:], func(name string) bool { return ks.Remove(args[1], t, name) })
		if removed.Int > 0 {
			notifyRemoval(ks, t, command, args[1])
		}
		return removed
	}
}

func listMembers(t rediskey.Type, kind Kind, f form) runner {
	return func(ks Keyspace, args []string) Reply {
		var v check
		entries := collect(ks, args[1], span{0, v.size(ks, args[1], t)}, front)
		return v.or(f.reply(kind, sortedByName(entries)))
	}
}
