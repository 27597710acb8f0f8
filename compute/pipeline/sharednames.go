package pipeline

import "strings"

// sharedTableSuffix ends the Name of a table that is declared with the name of a stream. The rest of the checker then needs only one
// set of names.
const sharedTableSuffix = " (table)"

func (s *Stream) declaredName() string { return strings.TrimSuffix(s.Name, sharedTableSuffix) }

// shareName reports whether two declarations can have one name, and then renames the table among them.
func (c *checker) shareName(table, stream *Stream) bool {
	if stream.Table {
		table, stream = stream, table
	}
	if !table.Table || stream.Table || table.Aggregated || c.stream(table.Name+sharedTableSuffix) != nil {
		return false
	}
	table.Name += sharedTableSuffix
	c.NeedsWorkers = true
	return true
}

// resolveSharedNames decides where a name of a stream and a table means the table.
func (c *checker) resolveSharedNames() {
	isShared := func(n name) bool { return c.stream(n.text+sharedTableSuffix) != nil }
	for _, s := range c.statements {
		switch {
		case !isShared(s.into):
		case s.change != nil, s.from.text == s.into.text, c.stream(s.into.text).form == formSource: // the stream cannot be meant
			s.into.text += sharedTableSuffix
		default:
			c.fail(s.into.at, s.into.text+" is a stream and a table, and the query could write to either",
				"give the table another name in the program: CREATE STORE other WITH (collection = '"+s.into.text+"') (...);")
		}
		if j := s.join; j != nil && isShared(j.other) && j.window == nil { // only a stream has a window
			j.other.text += sharedTableSuffix
		}
	}
}
