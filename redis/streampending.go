package redis

import "math"

func xack(ks Keyspace, args []string) Reply {
	var v check
	g := v.stream(ks, args[1]).group(args[2])
	if g == nil {
		return v.or(Integer(0))
	}
	ids, acknowledged := v.streamIDs(args[3:]), int64(0)
	if v.Failed() {
		return v.Reply
	}
	for _, id := range ids {
		if d, found := g.pending(id); found {
			g.forget(d)
			acknowledged++
		}
	}
	return Integer(acknowledged)
}

func (g *consumerGroup) idleMs(d delivery) int64 { return max(0, g.ks.NowMs()-d.atMs) }

func xpending(ks Keyspace, args []string) Reply {
	var v check
	words, minIdleMs := args[3:], int64(0)
	if len(words) == 0 {
		if g := v.group(ks, args[1], args[2]); g != nil {
			return g.pendingSummary()
		}
		return v.Reply
	}
	if len(words) < 3 || len(words) > 6 {
		return Error(errSyntax)
	}
	if is(words[0], "idle") {
		if minIdleMs, words = v.integer(words[1]), words[2:]; len(words) < 3 {
			return v.or(Error(errSyntax))
		}
	}
	count, first, last := v.integer(words[2]), v.firstID(words[0]), v.lastID(words[1])
	g := v.group(ks, args[1], args[2])
	if g == nil {
		return v.Reply
	}
	prefix := g.prefix(pendingPrefix)
	if len(words) > 3 {
		prefix = g.ownedBy(words[3])
	}
	const pageSize = 256 // IDLE can skip any number of deliveries
	var items []Reply
	for rest := g.between(prefix, first, last); rest.size() > 0 && int64(len(items)) < count && ks.Err() == nil; {
		size := min(pageSize, count-int64(len(items)))
		for _, d := range g.deliveries(rest, size) {
			if g.idleMs(d) >= minIdleMs {
				items = append(items, Array(d.id.reply(), Bulk(d.consumer), Integer(g.idleMs(d)), Integer(d.count)))
			}
		}
		rest.from += size
	}
	return Array(items...)
}

func (g *consumerGroup) pendingSummary() Reply {
	all := g.below(g.prefix(pendingPrefix))
	if all.size() == 0 {
		return Array(Integer(0), Reply{}, Reply{}, nullArray())
	}
	var owners []Reply
	for _, c := range g.consumers() {
		if c.pending.size() > 0 {
			owners = append(owners, Array(Bulk(c.name), Bulk(decimal(c.pending.size()))))
		}
	}
	first, last := entryAt(g.ks, g.key, all.from), entryAt(g.ks, g.key, all.to-1)
	return Array(Integer(all.size()), first.id().reply(), last.id().reply(), Array(owners...))
}

// claim hands pending entries to a consumer.
type claim struct {
	*consumerGroup
	consumer string
	atMs     int64
	count    int64 // the new number of deliveries; negative to count this one
	onlyIDs  bool
	claimed  []Reply
	deleted  []Reply // the ids of pending entries that the stream no longer has
}

// try claims one delivery if it has been idle for long enough. It forgets one whose entry is gone.
func (c *claim) try(d delivery, minIdleMs int64) {
	fields, exists := c.get(entryName(d.id))
	if !exists {
		c.forget(d)
		c.deleted = append(c.deleted, d.id.reply())
		return
	}
	if c.idleMs(d) < minIdleMs {
		return
	}
	if d.consumer, d.atMs = c.consumer, c.atMs; c.count >= 0 {
		d.count = c.count
	} else if !c.onlyIDs {
		d.count++
	}
	if c.assign(d); len(c.claimed) == 0 {
		c.touch(c.consumer)
	}
	if c.onlyIDs {
		c.claimed = append(c.claimed, d.id.reply())
	} else {
		c.claimed = append(c.claimed, entryReply(d.id, fields))
	}
}

func (v *check) claimOptions(c *claim, words []string) (force bool, delivered streamID) {
	number := func(text, option string) int64 {
		return v.atLeast(text, math.MinInt64, "ERR Invalid "+option+" option argument for XCLAIM")
	}
	nowMs := c.atMs
	for ; len(words) > 0; words = words[1:] {
		switch option, hasValue := words[0], len(words) > 1; {
		case is(option, "force"):
			force = true
		case is(option, "justid"):
			c.onlyIDs = true
		case is(option, "idle") && hasValue:
			c.atMs, words = nowMs-number(words[1], "IDLE"), words[1:]
		case is(option, "time") && hasValue:
			c.atMs, words = number(words[1], "TIME"), words[1:]
		case is(option, "retrycount") && hasValue:
			c.count, words = number(words[1], "RETRYCOUNT"), words[1:]
		case is(option, "lastid") && hasValue:
			delivered, words = v.streamID(words[1]), words[1:]
		default:
			v.fail("ERR Unrecognized XCLAIM option " + quoted(option))
			return false, delivered
		}
	}
	if c.atMs < 0 || c.atMs > nowMs {
		c.atMs = nowMs
	}
	return force, delivered
}

func xclaim(ks Keyspace, args []string) Reply {
	var v check
	c := claim{consumerGroup: v.group(ks, args[1], args[2]), consumer: args[3], atMs: ks.NowMs(), count: -1}
	minIdleMs := v.atLeast(args[4], math.MinInt64, "ERR Invalid min-idle-time argument for XCLAIM")
	var ids []streamID
	for _, word := range args[5:] {
		id, ok := parseStreamID(word, 0)
		if !ok {
			break
		}
		ids = append(ids, id)
	}
	force, delivered := v.claimOptions(&c, args[5+len(ids):])
	if v.Failed() {
		return v.Reply
	}
	if c.delivered.before(delivered) {
		c.delivered = delivered
		c.save()
	}
	for _, id := range ids {
		if d, found := c.pending(id); found {
			c.try(d, minIdleMs)
		} else if force {
			c.try(delivery{id: id, count: 1}, 0)
		}
	}
	return Array(c.claimed...)
}

func xautoclaim(ks Keyspace, args []string) Reply {
	const attemptsPerEntry, errCount = 10, "ERR COUNT must be > 0"
	var v check
	c := claim{consumer: args[3], atMs: ks.NowMs(), count: -1}
	minIdleMs := v.atLeast(args[4], math.MinInt64, "ERR Invalid min-idle-time argument for XAUTOCLAIM")
	first, count := v.firstID(args[5]), int64(100)
	for words := args[6:]; len(words) > 0; words = words[1:] {
		switch {
		case is(words[0], "count") && len(words) > 1:
			count, words = v.atLeast(words[1], 1, errCount), words[1:]
			v.require(count <= math.MaxInt64/16, errCount)
		case is(words[0], "justid"):
			c.onlyIDs = true
		default:
			v.fail(errSyntax)
		}
	}
	if c.consumerGroup = v.group(ks, args[1], args[2]); v.Failed() {
		return v.Reply
	}
	attempts, next := count*attemptsPerEntry, streamID{}
	for i, d := range c.deliveries(c.between(c.prefix(pendingPrefix), first, maxStreamID()), attempts+1) {
		if int64(i) == attempts || int64(len(c.claimed)+len(c.deleted)) == count {
			next = d.id
			break
		}
		c.try(d, minIdleMs)
	}
	return Array(next.reply(), Array(c.claimed...), Array(c.deleted...))
}
