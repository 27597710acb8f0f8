package redis

import (
	"math"
	"slices"
)

// streamRead has the arguments of XREAD or XREADGROUP.
type streamRead struct {
	grouped         bool
	group, consumer string
	noAck           bool
	count           int64
	blocks          bool
	timeoutMs       int64
	keys, ids       []string
}

func (v *check) streamRead(args []string) streamRead {
	r := streamRead{count: noLimit}
	wantsGroup := is(args[0], "xreadgroup")
	for words := args[1:]; len(words) > 0 && r.keys == nil && !v.Failed(); words = words[1:] {
		switch option, more := words[0], len(words)-1; {
		case is(option, "block") && more > 0:
			ms := v.atLeast(words[1], math.MinInt64, "ERR timeout is not an integer or out of range")
			v.require(ms >= 0, "ERR timeout is negative")
			r.blocks, r.timeoutMs, words = true, min(ms, maxTimeoutMs), words[1:]
		case is(option, "count") && more > 0:
			if r.count, words = v.integer(words[1]), words[1:]; r.count <= 0 {
				r.count = noLimit
			}
		case is(option, "streams") && more > 0:
			v.require(more%2 == 0, "ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' must be specified.")
			r.keys, r.ids = words[1:1+more/2], words[1+more/2:]
		case is(option, "group") && more > 1:
			v.require(wantsGroup, "ERR The GROUP option is only supported by XREADGROUP. You called XREAD instead.")
			r.grouped, r.group, r.consumer, words = true, words[1], words[2], words[2:]
		case is(option, "noack"):
			v.require(wantsGroup, "ERR The NOACK option is only supported by XREADGROUP. You called XREAD instead.")
			r.noAck = true
		default:
			v.fail(errSyntax)
		}
	}
	v.require(r.keys != nil, errSyntax)
	if v.require(r.grouped || !wantsGroup, "ERR Missing GROUP option for XREADGROUP"); v.Failed() {
		r.keys, r.ids = nil, nil
	}
	return r
}

// readAfter returns the id after which a read of one stream begins. For a group, the largest id asks for new entries.
func (v *check) readAfter(r *streamRead, s stream, text string) streamID {
	if r.grouped && s.group(r.group) == nil {
		v.fail(errNoKeyOrGroup(s.key, r.group) + " in XREADGROUP with GROUP option")
	}
	switch text {
	case "$":
		v.require(!r.grouped, "ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by "+
			"specifying a proper ID, or use the > ID to get new messages. The $ ID would just return an empty result set.")
		return s.state().last
	case ">":
		v.require(r.grouped, "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.")
		return maxStreamID()
	}
	return v.streamID(text)
}

// xread runs XREAD and XREADGROUP. If it finds nothing it writes nothing, or each try of a waiting reader would wake the others.
func xread(ks Keyspace, args []string) Reply {
	var v check
	r := v.streamRead(args)
	streams, after := make([]stream, len(r.keys)), make([]streamID, len(r.keys))
	for i, key := range r.keys {
		streams[i] = v.stream(ks, key)
		after[i] = v.readAfter(&r, streams[i], r.ids[i])
	}
	if v.Failed() {
		return v.Reply
	}
	reply := Reply{Kind: KindKeyed}
	for i, s := range streams {
		if entries, found := r.read(s, after[i]); found {
			reply.Items = append(reply.Items, Bulk(s.key), entries)
		}
	}
	if reply.Items != nil {
		return reply
	}
	if reply = nullArray(); r.blocks && slices.Contains(r.ids, "$") {
		for _, id := range after {
			reply.Items = append(reply.Items, id.reply())
		}
	}
	return reply
}

func (r *streamRead) read(s stream, after streamID) (_ Reply, found bool) {
	if !r.grouped {
		entries := s.take(s.after(entryPrefix, after), r.count, front)
		return entryReplies(entries), len(entries) > 0
	}
	g := s.group(r.group) // read again, because the command can name a stream twice
	switch {
	case g == nil: // the Keyspace has failed
		return Reply{}, false
	case after != maxStreamID():
		return r.redeliver(g, after), true
	}
	entries := s.take(s.after(entryPrefix, g.delivered), r.count, front)
	if len(entries) == 0 {
		return Reply{}, false
	}
	counts := s.counts()
	for _, e := range entries {
		if g.advance(counts, e.id()); !r.noAck {
			g.assign(delivery{g.delivered, r.consumer, s.ks.NowMs(), 1})
		}
	}
	g.save()
	g.touch(r.consumer)
	return entryReplies(entries), true
}

// redeliver returns the consumer's pending entries after an id. A deleted one has no fields.
func (r *streamRead) redeliver(g *consumerGroup, after streamID) Reply {
	var items []Reply
	for _, d := range g.deliveries(g.after(g.ownedBy(r.consumer), after), r.count) {
		fields, exists := g.get(entryName(d.id))
		if !exists {
			items = append(items, Array(d.id.reply(), nullArray()))
			continue
		}
		g.assign(delivery{d.id, r.consumer, g.ks.NowMs(), d.count + 1})
		items = append(items, entryReply(d.id, fields))
	}
	g.touch(r.consumer)
	return Array(items...)
}

// Resume returns the arguments for the next try of a blocking command that has given a null reply. It replaces each $ of XREAD by
// the id that it stood for, so that the reader gets the entries that were added since.
func Resume(args []string, null Reply) []string {
	if null.Kind != KindNullArray || len(null.Items) == 0 || len(null.Items) >= len(args) {
		return args
	}
	next := slices.Clone(args)
	for i, id := range null.Items {
		next[len(next)-len(null.Items)+i] = id.Text
	}
	return next
}
