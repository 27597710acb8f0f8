package redis

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
)

// A stream is one container whose members sort by name. Each kind of record has a prefix, so any range of ids is a span that two
// ranks give, and no command reads more than it returns or changes. These names and values are stored:
//
//	entry/ID                   the fields and their values
//	group/GROUP                the last delivered id, the number of entries read or -1
//	owned/GROUP/CONSUMER/ID    nothing; it indexes the pending entries by their consumer
//	pending/GROUP/ID           the consumer, the time of the last delivery, the number of deliveries
//	reader/GROUP/CONSUMER      the time when the consumer was last seen
//	stream                     the last id, the largest deleted id, the number of entries ever added
//
// An ID has 20 digits in each part. Each word of a value, and a name before a slash, is written as LENGTH:BYTES. An import can bring
// any text, so a malformed word reads as empty or zero.
const (
	entryPrefix   = rediskey.StreamEntryPrefix
	groupPrefix   = rediskey.StreamGroupPrefix
	ownedPrefix   = "owned/"
	pendingPrefix = "pending/"
	readerPrefix  = "reader/"
	headerName    = rediskey.StreamHeader
)

func packWords(words ...string) string {
	var text strings.Builder
	for _, word := range words {
		text.WriteString(strconv.Itoa(len(word)))
		text.WriteByte(':')
		text.WriteString(word)
	}
	return text.String()
}

// unpackWords returns at least the given number of words.
func unpackWords(text string, least int) []string {
	words := make([]string, 0, least)
	for text != "" {
		digits, rest, _ := strings.Cut(text, ":")
		length, err := strconv.Atoi(digits)
		if err != nil || length < 0 || length > len(rest) {
			break
		}
		words, text = append(words, rest[:length]), rest[length:]
	}
	return append(words, make([]string, max(0, least-len(words)))...)
}

func storedInteger(text string) int64 {
	n, _ := parseInteger(text)
	return n
}

func decimal(n int64) string { return strconv.FormatInt(n, 10) }

// stream is a key that holds a stream or is absent.
type stream struct {
	ks     Keyspace
	key    string
	exists bool
}

func (v *check) stream(ks Keyspace, key string) stream {
	return stream{ks, key, v.holds(ks, key, rediskey.Stream)}
}

func (s stream) get(name string) (string, bool) {
	if !s.exists {
		return "", false
	}
	return s.ks.Get(s.key, rediskey.Stream, name)
}

func (s stream) put(name string, words ...string) {
	s.ks.Put(s.key, rediskey.Stream, name, packWords(words...))
}

func (s stream) remove(name string) bool {
	return s.exists && s.ks.Remove(s.key, rediskey.Stream, name)
}

func (s stream) notify(event string) { notify(s.ks, streamEvents, event, s.key) }

func (s stream) rank(name string) int64 {
	if !s.exists {
		return 0
	}
	return s.ks.Rank(s.key, 0, name)
}

// below returns the members that have a prefix, which ends with a slash.
func (s stream) below(prefix string) span {
	return span{s.rank(prefix), s.rank(prefix[:len(prefix)-1] + string('/'+1))}
}

// between returns the members of a prefix from one id up to and including another.
func (s stream) between(prefix string, first, last streamID) span {
	return span{s.rank(prefix + first.padded()), s.rank(prefix + last.padded() + "\x00")}
}

// after returns the members of a prefix with a larger id.
func (s stream) after(prefix string, id streamID) span {
	if id == maxStreamID() {
		return span{}
	}
	return s.between(prefix, id.next(), maxStreamID())
}

// noLimit is a count that takes all members.
const noLimit = math.MaxInt64

// take returns up to count members from one end of a span.
func (s stream) take(members span, count int64, from side) []entry {
	part := endSpan(members.size(), count, from)
	return collect(s.ks, s.key, span{members.from + part.from, members.from + part.to}, from)
}

// minRewrittenRemovals is the fewest removals for which a command may delete the whole stream and rewrite the members that remain.
const minRewrittenRemovals = 1000

// drop removes spans, which must be in ascending order. If that is most of a large stream, it deletes the key and writes the rest
// again, because the limits of a transaction do not bound the deletion.
func (s stream) drop(spans ...span) {
	size, removed := s.ks.Size(s.key), int64(0)
	for _, members := range spans {
		removed += members.size()
	}
	if removed < minRewrittenRemovals || removed <= size-removed {
		for _, members := range slices.Backward(spans) {
			removeAll(s.ks, s.key, rediskey.Stream, collect(s.ks, s.key, members, front))
		}
		return
	}
	var kept []entry
	from, atMs := int64(0), s.ks.ExpiresAt(s.key)
	for _, members := range append(spans, span{size, size}) {
		kept, from = append(kept, collect(s.ks, s.key, span{from, members.from}, front)...), members.to
	}
	if replace(s.ks, s.key, rediskey.Stream, kept); atMs != 0 && len(kept) > 0 {
		s.ks.SetExpiry(s.key, atMs)
	}
}

// streamHeader is what a stream remembers beyond its entries. Its member also keeps an empty stream in existence.
type streamHeader struct {
	last, maxDeleted streamID
	added            int64
}

func (s stream) putHeader(h streamHeader) {
	s.put(headerName, h.last.String(), h.maxDeleted.String(), decimal(h.added))
}

// streamState is a header with what follows from the entries.
type streamState struct {
	streamHeader
	entries span
	top     streamID // of the last entry; zero without one
}

func (s stream) state() streamState {
	text, _ := s.get(headerName)
	words := unpackWords(text, 3)
	state := streamState{streamHeader: streamHeader{storedID(words[0]), storedID(words[1]), storedInteger(words[2])}, entries: s.below(entryPrefix)}
	if state.entries.size() > 0 {
		state.top = entryAt(s.ks, s.key, state.entries.to-1).id()
	}
	if state.last.before(state.top) { // an import has brought entries without their header, and XADD must not overwrite them
		state.last = state.top
	}
	return state
}

// firstID returns the id of the first entry, or zero.
func (s stream) firstID(state streamState) streamID {
	if state.entries.size() == 0 {
		return streamID{}
	}
	return entryAt(s.ks, s.key, state.entries.from).id()
}

func entryName(id streamID) string { return entryPrefix + id.padded() }

func entryReply(id streamID, fields string) Reply {
	return Array(id.reply(), bulks(KindArray, unpackWords(fields, 0)))
}

func entryReplies(entries []entry) Reply {
	items := make([]Reply, len(entries))
	for i, e := range entries {
		items[i] = entryReply(e.id(), e.value)
	}
	return Array(items...)
}
