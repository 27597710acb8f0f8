package pipeline

import "slices"

// nextStatement returns the index of the statement to check next, or -1 if those that remain form a cycle of streams.
//
// A query is checked after all queries that write its input, so that their fields are known. Rows pass the queries in this order. Where
// queries form a cycle through a table, the first of them reads the table before the others write it.
func (c *checker) nextStatement(remaining []*statement) int {
	waits := func(s *statement, forTables bool) bool {
		return slices.ContainsFunc(remaining, func(other *statement) bool {
			into := c.stream(other.into.text)
			return s.reads(other.into.text) && (forTables || into == nil || !into.Table) || c.readsFaultsOf(s, other)
		})
	}
	if i := slices.IndexFunc(remaining, func(s *statement) bool { return !waits(s, true) }); i >= 0 {
		return i
	}
	i := slices.IndexFunc(remaining, func(s *statement) bool { return !waits(s, false) })
	if i >= 0 {
		c.NeedsWorkers = true
		c.hasFeedback = true
	}
	return i
}

// reached returns the streams and tables to which rows flow from a set of streams, including these. It extends the set.
func (p *Program) reached(set map[*Stream]bool) map[*Stream]bool {
	for _, q := range p.Queries { // writers precede readers
		for _, from := range q.inputs() {
			if set[from] {
				set[q.Into], set[from.Faults], set[q.Into.Faults] = true, true, true
			}
		}
	}
	return set
}

// Feeds reports whether the rows of an input reach an output.
func (p *Program) Feeds(input, output *Stream) bool {
	return p.reached(map[*Stream]bool{input: true})[output]
}

// writesConcurrently reports whether several locations can write the same document of a table, each from its own events.
func (c *checker) writesConcurrently(table *Stream) bool {
	return !table.Local && (c.Placement == ByOrigin || c.Placement == Everywhere)
}

// concurrentWritesHint says how to get a single writer for each document.
func (c *checker) concurrentWritesHint(hint string) string {
	if c.Placement == Everywhere {
		return "write the rows to a global stream, and let a second pipeline with @App:placement('one') write the table"
	}
	return hint
}

// checkFeedback refuses a program in which several locations would compute a document from its stored value.
func (c *checker) checkFeedback() {
	for _, q := range c.Queries {
		if !c.hasFeedback || q.Join == nil || q.Join.Table == nil || q.changesTable || !c.writesConcurrently(q.Join.Table) {
			continue
		}
		if table := q.Join.Table; c.Feeds(q.Into, table) {
			c.fail(table.at, "each location would compute documents of "+table.Name+" from its own events, and overwrite those of the others",
				c.concurrentWritesHint("write @App:placement('one') or 'key' above the program"))
		}
	}
}

// hasOnlyLocalSources reports whether all rows of an output come from local streams, so that only one location computes each of them.
func (c *checker) hasOnlyLocalSources(output *Stream) bool {
	shared := map[*Stream]bool{}
	for _, s := range c.Streams {
		shared[s] = s.Input && !s.Local || s.Trigger != nil
	}
	return !c.reached(shared)[output]
}
