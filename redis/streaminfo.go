package redis

// infoMap builds the map of an XINFO reply.
type infoMap struct{ items []Reply }

func (m *infoMap) add(name string, value Reply) *infoMap {
	m.items = append(m.items, Bulk(name), value)
	return m
}

func (m *infoMap) reply() Reply { return Reply{Kind: KindMap, Items: m.items} }

func infoNamed(name string) *infoMap { return new(infoMap).add("name", Bulk(name)) }

func (m *infoMap) addPosition(g *consumerGroup, c streamCounts) *infoMap {
	var read Reply
	if g.entriesRead != unknownCount {
		read = Integer(g.entriesRead)
	}
	return m.add("last-delivered-id", g.delivered.reply()).add("entries-read", read).add("lag", g.lag(c))
}

func (v *check) existingStream(ks Keyspace, key string) stream {
	s := v.stream(ks, key)
	v.require(s.exists, errNoKey)
	return s
}

func xinfoConsumers(ks Keyspace, args []string) Reply {
	var v check
	g := v.groupIn(v.existingStream(ks, args[2]), args[3])
	if g == nil {
		return v.Reply
	}
	var items []Reply
	for _, c := range g.consumers() {
		items = append(items, infoNamed(c.name).add("pending", Integer(c.pending.size())).add("idle", Integer(max(0, ks.NowMs()-c.seenMs))).reply())
	}
	return Array(items...)
}

func xinfoGroups(ks Keyspace, args []string) Reply {
	var v check
	s := v.existingStream(ks, args[2])
	var items []Reply
	counts := s.counts()
	for _, g := range s.groups() {
		consumers, pending := g.below(g.prefix(readerPrefix)), g.below(g.prefix(pendingPrefix))
		items = append(items, infoNamed(g.name).add("consumers", Integer(consumers.size())).add("pending", Integer(pending.size())).addPosition(g, counts).reply())
	}
	return v.or(Array(items...))
}

func xinfoStream(ks Keyspace, args []string) Reply {
	var v check
	s, options, count := v.existingStream(ks, args[2]), args[3:], int64(10)
	if len(options) == 3 && is(options[0], "full") && is(options[1], "count") {
		if n := v.integer(options[2]); n > 0 {
			count = n
		} else if n == 0 {
			count = noLimit
		}
	} else {
		v.require(len(options) == 0 || len(options) == 1 && is(options[0], "full"), errSubcommandSyntax("XINFO", args[1]))
	}
	if v.Failed() {
		return v.Reply
	}
	c := s.counts()
	nodes := (c.entries.size() + trimStep - 1) / trimStep // clients expect these two figures of Redis's memory
	m := new(infoMap).add("length", Integer(c.entries.size())).add("radix-tree-keys", Integer(nodes)).add("radix-tree-nodes", Integer(nodes+1))
	m.add("last-generated-id", c.last.reply()).add("max-deleted-entry-id", c.maxDeleted.reply())
	m.add("entries-added", Integer(c.added)).add("recorded-first-entry-id", c.first.reply())
	if len(options) == 0 {
		m.add("groups", Integer(s.below(groupPrefix).size()))
		return m.add("first-entry", s.entryAtEnd(c.entries, front)).add("last-entry", s.entryAtEnd(c.entries, back)).reply()
	}
	var groups []Reply
	for _, g := range s.groups() {
		groups = append(groups, g.fullInfo(c, count))
	}
	return m.add("entries", entryReplies(s.take(c.entries, count, front))).add("groups", Array(groups...)).reply()
}

func (s stream) entryAtEnd(entries span, at side) Reply {
	if found := s.take(entries, 1, at); len(found) > 0 {
		return entryReply(found[0].id(), found[0].value)
	}
	return Reply{}
}

// fullInfo lists up to count pending entries of the group, and of each consumer.
func (g *consumerGroup) fullInfo(counts streamCounts, count int64) Reply {
	all := g.below(g.prefix(pendingPrefix))
	var pending, consumers []Reply
	for _, d := range g.deliveries(all, count) {
		pending = append(pending, Array(d.id.reply(), Bulk(d.consumer), Integer(d.atMs), Integer(d.count)))
	}
	for _, c := range g.consumers() {
		var owned []Reply
		for _, d := range g.deliveries(c.pending, count) {
			owned = append(owned, Array(d.id.reply(), Integer(d.atMs), Integer(d.count)))
		}
		m := infoNamed(c.name).add("seen-time", Integer(c.seenMs))
		consumers = append(consumers, m.add("pel-count", Integer(c.pending.size())).add("pending", Array(owned...)).reply())
	}
	m := infoNamed(g.name).addPosition(g, counts).add("pel-count", Integer(all.size()))
	return m.add("pending", Array(pending...)).add("consumers", Array(consumers...)).reply()
}
