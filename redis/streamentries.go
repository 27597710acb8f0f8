package redis

import "math"

const (
	// trimStep is how many entries a trim with ~ removes at a time. Redis does the same for small entries.
	trimStep = 100
	// defaultTrimLimit keeps a trim with ~ well within the default limits of a transaction.
	defaultTrimLimit = 100 * trimStep
)

// trimOptions has the options of XTRIM, which XADD shares.
type trimOptions struct {
	byLength, byID bool
	approximate    bool
	maxLength      int64
	minID          streamID
	limit          int64 // 0 for none
	hasLimit       bool
}

// trimOption reads the option at the beginning of words, and returns the words after it.
func (v *check) trimOption(o *trimOptions, words []string) (rest []string, found bool) {
	if len(words) < 2 {
		return words, false
	}
	if is(words[0], "limit") {
		o.limit, o.hasLimit = v.integer(words[1]), true
		v.require(o.limit >= 0, "ERR The LIMIT argument must be >= 0.")
		return words[2:], true
	}
	byID := is(words[0], "minid")
	if !byID && !is(words[0], "maxlen") {
		return words, false
	}
	v.require(!o.byLength && !o.byID, "ERR syntax error, MAXLEN and MINID options at the same time are not compatible")
	if rest = words[1:]; len(rest) > 1 && (rest[0] == "~" || rest[0] == "=") {
		o.approximate, rest = rest[0] == "~", rest[1:]
	}
	if o.byID, o.byLength = byID, !byID; byID {
		o.minID = v.streamID(rest[0])
	} else {
		o.maxLength = v.integer(rest[0])
		v.require(o.maxLength >= 0, "ERR The MAXLEN argument must be >= 0.")
	}
	return rest[1:], true
}

func (v *check) trimOptionsAgree(o trimOptions, mustTrim bool) {
	trims := o.byLength || o.byID
	v.require(trims || o.limit == 0, "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy")
	v.require(trims || !mustTrim, "ERR syntax error, XTRIM must be called with a trimming strategy")
	v.require(o.approximate || !o.hasLimit, "ERR syntax error, LIMIT cannot be used without the special ~ option")
}

// trim returns the number of entries that it has removed.
func (s stream) trim(o trimOptions) (count int64) {
	if !o.byLength && !o.byID {
		return 0
	}
	entries := s.below(entryPrefix)
	if count = max(0, entries.size()-o.maxLength); o.byID {
		count = s.rank(entryName(o.minID)) - entries.from
	}
	if o.approximate && count < entries.size() {
		count -= count % trimStep
	}
	if o.approximate && !o.hasLimit {
		o.limit = defaultTrimLimit
	}
	if o.limit > 0 {
		count = min(count, o.limit)
	}
	if count > 0 {
		s.drop(span{entries.from, entries.from + count})
		s.notify("xtrim")
	}
	return count
}

func xtrim(ks Keyspace, args []string) Reply {
	var v check
	var o trimOptions
	for words, found := args[2:], true; len(words) > 0 && found; {
		words, found = v.trimOption(&o, words)
		v.require(found, errSyntax)
	}
	v.trimOptionsAgree(o, true)
	return v.or(Integer(v.stream(ks, args[1]).trim(o)))
}

// requestedID is the id that XADD asks for.
type requestedID struct {
	streamID
	anyTime, anySequence bool
}

func (v *check) requestedID(text string) requestedID {
	if text == "*" {
		return requestedID{anyTime: true, anySequence: true}
	}
	if n := len(text); n > 2 && text[n-2:] == "-*" {
		return requestedID{streamID: v.streamID(text[:n-1] + "0"), anySequence: true}
	}
	return requestedID{streamID: v.streamID(text)}
}

// resolve returns the id of a new entry. The caller must check that it lies after the last one.
func (r requestedID) resolve(last streamID, nowMs int64) streamID {
	switch {
	case r.anyTime && uint64(nowMs) > last.ms:
		return streamID{ms: uint64(nowMs)}
	case r.anyTime, r.anySequence && r.ms == last.ms && last.sequence < math.MaxUint64:
		return last.next()
	}
	return r.streamID
}

func xadd(ks Keyspace, args []string) Reply {
	var v check
	var o trimOptions
	words, creates := args[2:], true
	for found := true; found && len(words) > 0; {
		if is(words[0], "nomkstream") {
			words, creates = words[1:], false
		} else {
			words, found = v.trimOption(&o, words)
		}
	}
	var requested requestedID
	if len(words) > 0 {
		requested, words = v.requestedID(words[0]), words[1:]
	}
	v.trimOptionsAgree(o, false)
	if len(words) == 0 || len(words)%2 != 0 {
		return v.or(wrongArity("xadd"))
	}
	v.require(requested.anySequence || !requested.isZero(), "ERR The ID specified in XADD must be greater than 0-0")
	s := v.stream(ks, args[1])
	if v.Failed() || !s.exists && !creates {
		return v.or(Reply{})
	}
	h := s.state().streamHeader
	id := requested.resolve(h.last, ks.NowMs())
	v.require(h.last != maxStreamID(), "ERR The stream has exhausted the last possible ID, unable to add more items")
	if v.require(h.last.before(id), "ERR The ID specified in XADD is equal or smaller than the target stream top item"); v.Failed() {
		return v.Reply
	}
	h.last, h.added, s.exists = id, h.added+1, true
	s.putHeader(h)
	s.put(entryName(id), words...)
	s.notify("xadd")
	s.trim(o)
	return id.reply()
}

func xlen(ks Keyspace, args []string) Reply {
	var v check
	return v.or(Integer(v.stream(ks, args[1]).below(entryPrefix).size()))
}

// xrange returns XRANGE or XREVRANGE.
func xrange(from side) runner {
	return func(ks Keyspace, args []string) Reply {
		var v check
		lower, upper := args[2], args[3]
		if from == back {
			lower, upper = upper, lower
		}
		first, last, count, words := v.firstID(lower), v.lastID(upper), int64(noLimit), args[4:]
		for ; len(words) > 1 && is(words[0], "count"); words = words[2:] {
			count = v.integer(words[1])
		}
		v.require(len(words) == 0, errSyntax)
		s := v.stream(ks, args[1])
		switch {
		case !s.exists:
			return v.or(Array())
		case count <= 0:
			return nullArray()
		}
		return entryReplies(s.take(s.between(entryPrefix, first, last), count, from))
	}
}

func xdel(ks Keyspace, args []string) Reply {
	var v check
	s := v.stream(ks, args[1])
	if !s.exists {
		return v.or(Integer(0))
	}
	ids := v.streamIDs(args[2:])
	if v.Failed() {
		return v.Reply
	}
	old := s.state().streamHeader
	h, deleted := old, int64(0)
	for _, id := range ids {
		if !s.remove(entryName(id)) {
			continue
		}
		if deleted++; h.maxDeleted.before(id) {
			h.maxDeleted = id
		}
	}
	if h != old {
		s.putHeader(h)
	}
	if deleted > 0 {
		s.notify("xdel")
	}
	return Integer(deleted)
}

func xsetid(ks Keyspace, args []string) Reply {
	var v check
	h, words := streamHeader{last: v.streamID(args[2]), added: -1}, args[3:]
	for ; len(words) > 1; words = words[2:] {
		switch {
		case is(words[0], "entriesadded"):
			h.added = v.integer(words[1])
			v.require(h.added >= 0, "ERR entries_added must be positive")
		case is(words[0], "maxdeletedid"):
			h.maxDeleted = v.streamID(words[1])
			v.require(!h.last.before(h.maxDeleted), "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id")
		default:
			v.fail(errSyntax)
		}
	}
	v.require(len(words) == 0, errSyntax)
	s := v.stream(ks, args[1])
	v.require(s.exists, errNoKey)
	old := s.state()
	v.require(!h.last.before(old.top), "ERR The ID specified in XSETID is smaller than the target stream top item")
	v.require(h.added < 0 || h.added >= old.entries.size(), "ERR The entries_added specified in XSETID is smaller than the target stream length")
	if v.Failed() {
		return v.Reply
	}
	if h.added < 0 {
		h.added = old.added
	}
	if h.maxDeleted.isZero() {
		h.maxDeleted = old.maxDeleted
	}
	s.putHeader(h)
	s.notify("xsetid")
	return OK()
}
