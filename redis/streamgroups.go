package redis

// unknownCount stands for a number of read entries that deletions have made uncertain.
const unknownCount = -1

// consumerGroup is a group of a stream, as it was read. save writes its position.
type consumerGroup struct {
	stream
	name        string
	delivered   streamID // the last id that it has handed out
	entriesRead int64
}

func (s stream) groupOf(name, value string) *consumerGroup {
	words := unpackWords(value, 2)
	return &consumerGroup{s, name, storedID(words[0]), storedInteger(words[1])}
}

// group returns nil if there is no such group.
func (s stream) group(name string) *consumerGroup {
	if value, found := s.get(groupPrefix + name); found {
		return s.groupOf(name, value)
	}
	return nil
}

func (s stream) groups() (groups []*consumerGroup) {
	for _, e := range s.take(s.below(groupPrefix), noLimit, front) {
		groups = append(groups, s.groupOf(e.name[len(groupPrefix):], e.value))
	}
	return groups
}

func quoted(name string) string { return "'" + printable(name, len(name)) + "'" }

func errNoKeyOrGroup(key, group string) string {
	return "NOGROUP No such key " + quoted(key) + " or consumer group " + quoted(group)
}

// group returns a group that must exist, or nil after an error.
func (v *check) group(ks Keyspace, key, name string) *consumerGroup {
	g := v.stream(ks, key).group(name)
	if g == nil {
		v.fail(errNoKeyOrGroup(key, name))
	}
	return g
}

// groupIn is like group for the commands that report a missing key by themselves.
func (v *check) groupIn(s stream, name string) *consumerGroup {
	g := s.group(name)
	if g == nil {
		v.fail("NOGROUP No such consumer group " + quoted(name) + " for key name " + quoted(s.key))
	}
	return g
}

func (g *consumerGroup) save() {
	g.put(groupPrefix+g.name, g.delivered.String(), decimal(g.entriesRead))
}

// prefix returns what the names of the group's members of one kind begin with.
func (g *consumerGroup) prefix(kind string) string { return kind + packWords(g.name) + "/" }

func (g *consumerGroup) ownedBy(consumer string) string {
	return g.prefix(ownedPrefix) + packWords(consumer) + "/"
}

// touch creates a consumer, or notes that it was seen.
func (g *consumerGroup) touch(consumer string) {
	if logsEvents(g.ks) {
		if _, known := g.get(g.prefix(readerPrefix) + consumer); !known {
			g.notify("xgroup-createconsumer")
		}
	}
	g.put(g.prefix(readerPrefix)+consumer, decimal(g.ks.NowMs()))
}

// consumer is a member of a group.
type consumer struct {
	name    string
	seenMs  int64
	pending span // of its members below ownedPrefix
}

func (g *consumerGroup) consumers() (consumers []consumer) {
	prefix := g.prefix(readerPrefix)
	for _, e := range g.take(g.below(prefix), noLimit, front) {
		name := e.name[len(prefix):]
		consumers = append(consumers, consumer{name, storedInteger(unpackWords(e.value, 1)[0]), g.below(g.ownedBy(name))})
	}
	return consumers
}

// delivery is an entry that a consumer has received and not acknowledged.
type delivery struct {
	id       streamID
	consumer string
	atMs     int64
	count    int64
}

func deliveryOf(id streamID, value string) delivery {
	words := unpackWords(value, 3)
	return delivery{id, words[0], storedInteger(words[1]), storedInteger(words[2])}
}

func (g *consumerGroup) pending(id streamID) (delivery, bool) {
	value, found := g.get(g.prefix(pendingPrefix) + id.padded())
	return deliveryOf(id, value), found
}

// deliveries returns the first deliveries of a span below pendingPrefix or ownedPrefix.
func (g *consumerGroup) deliveries(members span, count int64) []delivery {
	entries := g.take(members, count, front)
	list := make([]delivery, len(entries))
	for i, e := range entries {
		if list[i] = deliveryOf(e.id(), e.value); e.value == "" {
			list[i], _ = g.pending(e.id())
		}
	}
	return list
}

// assign records a delivery, and takes the entry from its earlier consumer.
func (g *consumerGroup) assign(d delivery) {
	old, found := g.pending(d.id)
	if found && old.consumer != d.consumer {
		g.remove(g.ownedBy(old.consumer) + d.id.padded())
	}
	if !found || old.consumer != d.consumer {
		g.put(g.ownedBy(d.consumer) + d.id.padded())
	}
	g.put(g.prefix(pendingPrefix)+d.id.padded(), d.consumer, decimal(d.atMs), decimal(d.count))
}

func (g *consumerGroup) forget(d delivery) {
	g.remove(g.ownedBy(d.consumer) + d.id.padded())
	g.remove(g.prefix(pendingPrefix) + d.id.padded())
}

// streamCounts tells how far into all entries that were ever added an id lies.
type streamCounts struct {
	streamState
	first streamID
}

func (s stream) counts() streamCounts {
	state := s.state()
	return streamCounts{state, s.firstID(state)}
}

// hasGapFrom reports whether XDEL may have removed an entry from an id on, with entries left before it.
func (c streamCounts) hasGapFrom(id streamID) bool {
	return c.entries.size() > 0 && !c.maxDeleted.before(c.first) && !c.maxDeleted.before(id)
}

// addedUpTo counts the entries that were added up to and including an id. That is known only at the ends of the stream.
func (c streamCounts) addedUpTo(id streamID) int64 {
	length := c.entries.size()
	switch {
	case c.added == 0, id == c.last, length == 0 && id.before(c.last):
		return c.added
	case c.last.before(id), c.first.before(id), !c.maxDeleted.before(c.first):
		return unknownCount
	case id == c.first:
		return c.added - length + 1
	}
	return c.added - length
}

// advance moves the group to the next entry.
func (g *consumerGroup) advance(c streamCounts, id streamID) {
	if g.entriesRead != unknownCount && !c.hasGapFrom(id) {
		g.entriesRead++
	} else if c.added != 0 {
		g.entriesRead = c.addedUpTo(id)
	}
	g.delivered = id
}

// lag returns the number of entries that the group has yet to read, or null.
func (g *consumerGroup) lag(c streamCounts) Reply {
	read := g.entriesRead
	if c.added == 0 || read == unknownCount || c.hasGapFrom(g.delivered) {
		read = c.addedUpTo(g.delivered)
	}
	if read == unknownCount {
		return Reply{}
	}
	return Integer(c.added - read)
}

func errSubcommandSyntax(command, subcommand string) string {
	return "ERR unknown subcommand or wrong number of arguments for '" + printable(subcommand, 128) + "'. Try " + command + " HELP."
}

// groupStream reads the key of XGROUP.
func (v *check) groupStream(ks Keyspace, key string, mayBeAbsent bool) stream {
	s := v.stream(ks, key)
	v.require(s.exists || mayBeAbsent, "ERR The XGROUP subcommand requires the key to exist. "+
		"Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically.")
	return s
}

// positionOptions reads the options of XGROUP CREATE and SETID.
func (v *check) positionOptions(args []string) (entriesRead int64, makesStream bool) {
	entriesRead = unknownCount
	for words := args[5:]; len(words) > 0; words = words[1:] {
		switch {
		case is(words[0], "mkstream") && is(args[1], "create"):
			makesStream = true
		case is(words[0], "entriesread") && len(words) > 1:
			entriesRead, words = v.integer(words[1]), words[1:]
			v.require(entriesRead >= unknownCount, "ERR value for ENTRIESREAD must be positive or -1")
		default:
			v.fail(errSubcommandSyntax("XGROUP", args[1]))
		}
	}
	return entriesRead, makesStream
}

func xgroupCreate(ks Keyspace, args []string) Reply {
	var v check
	entriesRead, makesStream := v.positionOptions(args)
	g := consumerGroup{stream: v.groupStream(ks, args[2], makesStream), name: args[3], entriesRead: entriesRead}
	v.require(len(args) <= 8, errSubcommandSyntax("XGROUP", args[1]))
	if args[4] == "$" {
		g.delivered = g.state().last
	} else {
		g.delivered = v.streamID(args[4])
	}
	if v.require(g.group(g.name) == nil, "BUSYGROUP Consumer Group name already exists"); v.Failed() {
		return v.Reply
	}
	if !g.exists {
		g.putHeader(streamHeader{})
	}
	g.save()
	g.notify("xgroup-create")
	return OK()
}

func xgroupSetID(ks Keyspace, args []string) Reply {
	var v check
	entriesRead, _ := v.positionOptions(args)
	g := v.groupIn(v.groupStream(ks, args[2], false), args[3])
	if v.require(len(args) <= 7, errSubcommandSyntax("XGROUP", args[1])); v.Failed() {
		return v.Reply
	}
	if g.entriesRead = entriesRead; args[4] == "$" {
		g.delivered = g.state().last
	} else if g.delivered = v.streamIDOrEnd(args[4], 0); v.Failed() {
		return v.Reply
	}
	g.save()
	g.notify("xgroup-setid")
	return OK()
}

func xgroupDestroy(ks Keyspace, args []string) Reply {
	var v check
	g := v.groupStream(ks, args[2], false).group(args[3])
	if g == nil {
		return v.or(Integer(0))
	}
	g.remove(groupPrefix + g.name)
	g.drop(g.below(g.prefix(ownedPrefix)), g.below(g.prefix(pendingPrefix)), g.below(g.prefix(readerPrefix)))
	g.notify("xgroup-destroy")
	return Integer(1)
}

func xgroupCreateConsumer(ks Keyspace, args []string) Reply {
	var v check
	g := v.groupIn(v.groupStream(ks, args[2], false), args[3])
	if v.Failed() {
		return v.Reply
	}
	_, found := g.get(g.prefix(readerPrefix) + args[4])
	if !found {
		g.touch(args[4])
	}
	return oneIf(!found)
}

func xgroupDelConsumer(ks Keyspace, args []string) Reply {
	var v check
	g := v.groupIn(v.groupStream(ks, args[2], false), args[3])
	if v.Failed() {
		return v.Reply
	}
	owned := g.take(g.below(g.ownedBy(args[4])), noLimit, front)
	for _, e := range owned {
		g.forget(delivery{id: e.id(), consumer: args[4]})
	}
	if g.remove(g.prefix(readerPrefix) + args[4]) {
		g.notify("xgroup-delconsumer")
	}
	return Integer(int64(len(owned)))
}
