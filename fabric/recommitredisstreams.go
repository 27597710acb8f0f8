package fabric

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
)

// Salvage repeats other Redis keys one document at a time. A stream would then get entries behind the position of its readers, and
// groups that have moved past entries which they never delivered. So it repeats the changes of a stream in parts, each of them whole or
// not at all: first the header with the new entries, and then each consumer group. Every XADD writes the header, so a part that finds
// the header as it has left it appends. Any other part becomes conflict records.

const (
	refusalStreamWritten = "another location has changed the Redis stream since: add lost entries again with XADD"
	refusalGroupWritten  = "another location has changed the Redis stream or its consumer group since: the group may deliver entries again"
)

// unsentStream is what an unsent transaction did to one stream.
type unsentStream struct {
	own     documentID // the key's own document
	name    string
	entries []*unsentDocument // the header and the written entries
	trimmed []*unsentDocument // the removed entries, which can be too many for one transaction
	groups  map[string][]*unsentDocument
	deleted bool // its header is removed
}

// streamRefusal returns why a change of a stream must not be repeated on a document that another location has written.
func streamRefusal(change *rediskey.Change) string {
	if change.Type != rediskey.Stream {
		return ""
	}
	if _, ofGroup := rediskey.GroupOf(change.Member); ofGroup {
		return refusalGroupWritten
	}
	return refusalStreamWritten
}

// recommitStreams repeats the changes of streams in a shared commit, and leaves in it those that are to be repeated one by one.
func (r *Recommit) recommitStreams(ctx context.Context, old *unsentTransaction) (worst RecommitOutcome, _ error) {
	if len(old.clientRecords) > 0 || slices.ContainsFunc(old.docs, func(d *unsentDocument) bool { return d.keyChange() == nil }) {
		return RecommitSkipped, nil // it is an import, and no command
	}
	streams, others, err := r.splitStreams(old.docs)
	if err != nil {
		return RecommitSkipped, err
	}
	old.docs = nil
	for _, s := range streams {
		outcome, err := r.recommitStream(ctx, old, s)
		if err != nil {
			return RecommitSkipped, err
		}
		worst = max(worst, outcome)
	}
	old.docs = append(old.docs, others...)
	return worst, nil
}

// splitStreams sorts the changes of streams into their parts. A removal has no names, so it takes those of the current document.
func (r *Recommit) splitStreams(docs []*unsentDocument) (streams []*unsentStream, others []*unsentDocument, err error) {
	byKey := map[documentID]*unsentStream{}
	for _, d := range docs {
		names, writes := d.keyChange().Names, d.keyChange().Writes()
		if id, _ := rediskey.ParseID(d.key); id.Type == rediskey.Stream && !writes {
			current, _, err := r.currentKey(d.documentID)
			if err != nil {
				return nil, nil, err
			}
			names = current.Names
		}
		if names.Type != rediskey.Stream {
			others = append(others, d)
			continue
		}
		own := d.ownDocument()
		s := byKey[own]
		if s == nil {
			s = &unsentStream{own: own, name: names.Key, groups: map[string][]*unsentDocument{}}
			byKey[own], streams = s, append(streams, s)
		}
		switch group, ofGroup := rediskey.GroupOf(names.Member); {
		case ofGroup:
			s.groups[group] = append(s.groups[group], d)
		case names.Member == rediskey.StreamHeader:
			s.entries, s.deleted = append(s.entries, d), !writes
		case writes:
			s.entries = append(s.entries, d)
		default:
			s.trimmed = append(s.trimmed, d)
		}
	}
	return streams, others, nil
}

// recommitStream repeats the parts of a stream, and adds the removals of entries to old.docs unless their header is refused.
func (r *Recommit) recommitStream(ctx context.Context, old *unsentTransaction, s *unsentStream) (worst RecommitOutcome, err error) {
	groups := slices.Sorted(maps.Keys(s.groups))
	if s.deleted { // a group that stayed would skip the first entries of a new stream
		for _, group := range groups {
			s.entries = append(s.entries, s.groups[group]...)
		}
		groups = nil
	}
	if len(s.entries) > 0 {
		refusal, err := r.checkAppends(s)
		if err != nil {
			return RecommitSkipped, err
		}
		if worst, err = r.recommitPart(ctx, old, s.own.key+"/entries", s.entries, refusal); err != nil {
			return RecommitSkipped, err
		}
	}
	if worst != RecommitRefused {
		old.docs = append(old.docs, s.trimmed...)
	} else if r.forkedStreams == nil {
		r.forkedStreams = map[documentID]bool{s.own: true}
	} else {
		r.forkedStreams[s.own] = true
	}
	for _, group := range groups {
		refusal, err := r.checkGroup(old, s, group)
		if err != nil {
			return RecommitSkipped, err
		}
		outcome, err := r.recommitPart(ctx, old, s.own.key+"/group/"+group, s.groups[group], refusal)
		if err != nil {
			return RecommitSkipped, err
		}
		worst = max(worst, outcome)
	}
	return worst, nil
}

// recommitPart commits some documents of a shared commit together, or stores them as conflict records.
func (r *Recommit) recommitPart(ctx context.Context, old *unsentTransaction, name string, docs []*unsentDocument, refusal string) (RecommitOutcome, error) {
	part := &unsentTransaction{stamp: old.stamp, idempotencyKey: old.idempotencyKey + "#" + name, seen: old.seen, unstableMs: old.unstableMs,
		docs: docs, events: old.events, refusal: refusal}
	if refusal != "" { // its cause may be what an interrupted attempt has committed
		v := r.Fabric.View()
		defer func() { _ = v.Close() }()
		if outcome, done, err := part.alreadyCommitted(v, r.Fabric.pipeline.wall()); done || err != nil {
			return outcome, err
		}
	}
	return r.recommitTransaction(ctx, part)
}

// member returns the document of one of the stream's members.
func (s *unsentStream) member(name string) documentID {
	id := s.own
	id.key = string(rediskey.Names{Key: s.name, Type: rediskey.Stream, Member: name}.ID().AppendKey(nil))
	return id
}

// checkAppends refuses entries behind the last id. They come with an untouched header if the transaction has started an expired
// stream anew, which another location had extended. One that also removes entries may have rewritten the stream.
func (r *Recommit) checkAppends(s *unsentStream) (refusal string, _ error) {
	header, exists, err := r.currentKey(s.member(rediskey.StreamHeader))
	if exists && len(s.trimmed) == 0 && slices.ContainsFunc(s.entries, func(d *unsentDocument) bool {
		member := d.keyChange().Member
		return strings.HasPrefix(member, rediskey.StreamEntryPrefix) && !rediskey.FollowsLastID(member, header.Value)
	}) {
		return refusalStreamWritten, err
	}
	return "", err
}

// checkGroup refuses the deliveries of a group whose ids may name other entries here, or whose stream or group is gone.
// Acknowledgements only remove, and are safe unless their documents have changed.
func (r *Recommit) checkGroup(old *unsentTransaction, s *unsentStream, group string) (refusal string, _ error) {
	docs, record := s.groups[group], s.member(rediskey.StreamGroupPrefix+group)
	if !slices.ContainsFunc(docs, func(d *unsentDocument) bool { return d.keyChange().Writes() }) {
		return "", nil
	}
	v := r.Fabric.View()
	defer func() { _ = v.Close() }()
	header, err := replayDocument(v, &unsentDocument{documentID: s.member(rediskey.StreamHeader)})
	if err != nil {
		return "", err
	}
	_, hasGroup, err := r.currentKey(record)
	hasGroup = hasGroup || slices.ContainsFunc(docs, func(d *unsentDocument) bool { return d.documentID == record })
	// A salvage that was restarted no longer knows whether it has refused entries.
	if !hasGroup || header.rev == "" || r.forkedStreams[s.own] || r.resumedMs != 0 && !r.keyIsUntouched(old, header) {
		return refusalGroupWritten, err
	}
	return "", err
}
