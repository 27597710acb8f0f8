package check

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
)

// StreamBatch holds the messages that one transaction published, as a location returns them. Stamp is the commit timestamp. Each
// message has the form PRODUCER/NUMBER, with numbers of equal width.
type StreamBatch struct {
	Stamp    clock.Stamp
	Messages []string
}

// StreamContents checks the batches that a simulated location shows at version vector v against l, the simulator's record of all
// commits. generation tells the stream from dropped ones of the same name.
//
// No message may be missing, duplicated or invented. Each producer's messages must be in order; otherwise the batches may be in any
// order. Messages committed at or before keptSince (Unix milliseconds) may have expired, and a truncation removes those with earlier
// commit timestamps. Commits that a crash undid before they were durable (entry.lost) do not count.
func StreamContents(l *Ledger, location, name string, generation uint32, v clock.Vector, keptSince int64, actual []StreamBatch) {
	coll := collection{"", name, generation}
	var truncatedAt clock.Stamp
	for _, e := range l.trunc[coll] {
		if !e.entry.lost && v.Covers(e.entry.Stamp) && truncatedAt.Less(e.entry.Stamp) {
			truncatedAt = e.entry.Stamp
		}
	}
	want := map[clock.Stamp][]string{}
	for _, e := range l.published[coll] {
		if stamp := e.entry.Stamp; !e.entry.lost && v.Covers(stamp) && !stamp.Less(truncatedAt) {
			want[stamp] = payloadsOf(e.entry.Changes[e.index>>16].Data) // the high bits of index number the change
		}
	}
	last := map[string]string{}
	for _, a := range actual {
		published, exists := want[a.Stamp]
		if delete(want, a.Stamp); !exists || !slices.Equal(published, a.Messages) {
			l.Fail(Delivery, location, "the stream %s has the messages %q at stamp %s, want %q", name, a.Messages, a.Stamp, published)
			return
		}
		for _, m := range a.Messages {
			producer, _, _ := strings.Cut(m, "/")
			if m <= last[producer] {
				l.Fail(Delivery, location, "the stream %s shows %s after %s", name, m, last[producer])
				return
			}
			last[producer] = m
		}
	}
	for _, e := range l.published[coll] {
		if messages, missing := want[e.entry.Stamp]; missing && e.entry.Stamp.Time.Millis() > keptSince {
			l.Fail(Delivery, location, "the stream %s lacks %q of %s", name, messages, e.entry.Stamp)
			return
		}
	}
}

// KeyedMessage is a message of a stream with compaction. An empty one removes its key.
type KeyedMessage struct {
	Stamp        clock.Stamp
	Index        uint32
	Key, Payload string
}

// CompactedContents compares a location's compacted stream at vector v with the published messages. The last message of each key, by stamp, must
// match.
func CompactedContents(l *Ledger, location, name string, generation uint32, v clock.Vector, actual []KeyedMessage) {
	coll := collection{"", name, generation}
	var published []KeyedMessage
	for _, e := range l.published[coll] {
		if stamp := e.entry.Stamp; !e.entry.lost && v.Covers(stamp) {
			r, m := codec.ReadMessages(e.entry.Changes[e.index>>16].Data), codec.Message{}
			for i := uint32(0); r.Next(&m); i++ {
				published = append(published, KeyedMessage{stamp, i, string(m.Key), string(m.Payload)})
			}
		}
	}
	want, got := latestPayloads(published), latestPayloads(actual)
	for _, m := range published {
		if got[m.Key] != want[m.Key] {
			l.Fail(Delivery, location, "the stream %s shows %q as the last message of %s, want %q", name, got[m.Key], m.Key, want[m.Key])
			return
		}
	}
}

func latestPayloads(list []KeyedMessage) map[string]string {
	last, out := map[string]KeyedMessage{}, map[string]string{}
	for _, m := range list {
		if old := last[m.Key]; !m.Stamp.Less(old.Stamp) && (m.Stamp != old.Stamp || m.Index >= old.Index) {
			last[m.Key], out[m.Key] = m, m.Payload
		}
	}
	return out
}

func payloadsOf(batch []byte) (out []string) {
	r, m := codec.ReadMessages(batch), codec.Message{}
	for r.Next(&m) {
		out = append(out, string(m.Payload))
	}
	return out
}
