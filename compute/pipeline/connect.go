package pipeline

import (
	"fmt"
	"slices"
	"strings"
)

// A pipeline is a streaming SQL program whose queries read and write named streams and tables. Some of those exist in the fabric;
// others only carry rows from one query to the next, or are triggers, which generate timer events. This file tells them apart.
//
// It also checks them against the program's placement, which says where an event is processed: at the location where it was published
// (ByOrigin), at one chosen by its key, at a single location, or everywhere. For example, a Local stream is not replicated, so only
// a program that runs everywhere sees all its events.

// maxInputs limits the streams of the fabric that a program reads.
const maxInputs = 10

// markInputsAndOutputs sets Input and Output on the streams that the program reads from or writes to the fabric, and validates them.
func (c *checker) markInputsAndOutputs() {
	inputs := 0
	for _, s := range c.Streams {
		external := s.read && !s.written && !s.Table
		s.Input = external && s.Trigger == nil
		// A written stream is an output if no query reads it, or if it is declared as more than a plain STREAM (stored). An inner
		// stream, whose name begins with #, never leaves its PARTITION WITH block.
		s.Output = s.written && s.privateTo == nil && (s.stored || !s.read)
		switch {
		case s.Trigger != nil && s.written:
			c.fail(s.at, s.Name+" is a trigger, which is only read", "write to another stream")
		case s.privateTo != nil && !s.read:
			c.fail(s.at, "no query of the partition reads "+s.Name, "leave the # out: then it is a stream of the fabric")
		case s.Input:
			if inputs++; inputs > maxInputs {
				c.fail(s.at, fmt.Sprintf("the program reads more than %d streams", maxInputs), "divide it into several pipelines")
			}
		}
	}
	c.applySeparate()
	for _, s := range c.Streams {
		c.linkConnector(s)
		c.checkPlacement(s)
	}
	for _, q := range c.Queries {
		// If the target table is searched other than by key and the query selects no key, generate one, so that a later row of the
		// same transaction finds the document.
		if slices.ContainsFunc(q.Into.lookupFields, func(field string) bool { return field != keyField }) && !slices.ContainsFunc(q.Select, func(column Column) bool { return column.Name == keyField }) {
			q.Select = append(q.Select, Column{keyField, newKey(q.Into.at)})
		}
		if q.Into.Table && c.writesConcurrently(q.Into) && q.Window != nil && q.Into.fieldIndex("_key") >= 0 {
			c.fail(q.Into.at, "each location has results of its own for the events that were published there, and would overwrite those of the others in "+q.Into.Name,
				c.concurrentWritesHint("write @App:placement('one') or 'key' above the program")+", or leave _key out")
		}
	}
	for _, s := range c.Streams {
		// Refuse feedback loops, including those through the stream for late events or the change events of an output table.
		if s.Input && (s.Target == c.LateStream || slices.ContainsFunc(c.Streams, func(o *Stream) bool {
			return o.Output && o.Sink.Kind == "" && (!o.Table && o.Target == s.Target || o.Table && o.Target == s.ChangesOf)
		})) {
			c.fail(s.at, "the program reads "+s.Target+" and writes to it", "write to another stream or table")
		}
	}
}

// setTriggerPlacement makes a program run at one location if it declares no placement and reads only triggers.
func (c *checker) setTriggerPlacement() {
	triggers := false
	for _, s := range c.Streams {
		read := slices.ContainsFunc(c.statements, func(stmt *statement) bool { return stmt.reads(s.Name) })
		written := slices.ContainsFunc(c.statements, func(stmt *statement) bool { return stmt.into.text == s.Name })
		if triggers = triggers || read && s.Trigger != nil; read && !written && !s.Table && s.Trigger == nil || c.explicitPlacement {
			return
		}
	}
	if triggers {
		c.Placement = SingleLocation
	}
}

// checkPlacement refuses a stream that the placement rules out.
func (c *checker) checkPlacement(s *Stream) {
	everywhere := c.Placement == Everywhere
	switch {
	case s.Input && s.Local && !everywhere:
		c.fail(s.at, s.Name+" is a local stream", "read a stream that all locations have, or write @App:placement('everywhere') above the program")
	case s.Trigger != nil && s.read && c.Placement != SingleLocation && !everywhere:
		c.fail(s.at, "the program runs at several locations, and "+s.Name+" would fire at each of them", "write @App:placement('one') above the program, or give the trigger a pipeline of its own")
	case everywhere && s.Output && s.Sink.Kind != "" && s.Sink.Kind != ToLog:
		c.fail(s.at, "each location would send the rows of "+s.Name, "choose a placement other than 'everywhere'")
	case everywhere && s.Output && s.Sink.Kind == "" && !s.Local && s.Connector == nil && c.hasOnlyLocalSources(s):
		c.NeedsWorkers = true
	case everywhere && s.Output && s.Sink.Kind == "" && !s.Local:
		kind := "STREAM"
		if s.Table {
			kind = "TABLE"
		}
		c.fail(s.at, "with the placement 'everywhere' each location writes results of its own, and "+s.Name+" is not local", "write CREATE "+kind+" LOCAL "+strings.TrimPrefix(s.Name, "#")+" (...);")
	}
}
