package pipeline

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
)

// Whether an option can act depends on how the queries use its stream. This file reports those that cannot as mistakes.

// inheritOptions gives an inferred stream the options of its CREATE STREAM ... AS SELECT. The name in the fabric is an exception, because it
// identifies stored state.
func (c *checker) inheritOptions(s *Stream) {
	for _, declared := range c.fieldless {
		if declared.Name != s.Name {
			continue
		}
		field := func(option, name string) int {
			if name == "" {
				return -1
			}
			if s.fieldIndex(name) < 0 {
				c.reportMistake(declared.at, option+" of "+s.Name+" is not one of its columns", "it has "+formatFieldNames(s.Fields))
			}
			return s.fieldIndex(name)
		}
		s.Key, s.Time = field("key", declared.keyName), field("event.time", declared.timeName)
		s.Local, s.Global = declared.Local, declared.Global
	}
}

func (c *checker) checkOptions() {
	for _, s := range c.fieldless {
		if s.Target != s.Name {
			c.reportMistake(s.at, "the option stream of "+s.Name+" has no effect without its fields", "write CREATE STREAM "+s.Name+" WITH (...) (field TYPE, ...) AS SELECT ...")
		}
	}
	for _, s := range c.Streams {
		c.checkDestination(s)
		c.checkWrittenEventTime(s)
		c.checkInitialPosition(s)
		c.checkCompression(s)
		c.checkEnvelope(s)
		c.checkMapping(s)
	}
	for i := range c.hints {
		c.checkHint(&c.hints[i])
	}
}

// checkDestination checks the options that say where and under which key rows are published.
func (c *checker) checkDestination(s *Stream) {
	internal := s.written && !s.Output && !s.inferred && s.form == formStream
	switch {
	case internal && s.Target != s.Name:
		c.reportMistake(s.at, "nothing is published to "+s.Target+", because the program both writes and reads "+s.Name, "write CREATE STREAM GLOBAL, or leave the option stream out")
	case s.Key < 0:
	case s.written && !s.Output && c.Placement == ByKey:
		c.reportMistake(s.at, "key does not move the rows of "+s.Name+" to other slices", "leave the option out, or read the stream in a second pipeline")
	case s.Sink.Kind == ToMQTT:
		c.warn("the key of " + s.Name + " has no effect: the topic sets the key")
	case !s.Output:
		c.warn("the key of " + s.Name + " has no effect: the program publishes no messages there")
	}
	if s.Sink.Kind != "" && strings.HasPrefix(s.streamOption, "stream") {
		c.warn("the option " + s.streamOption + " has no effect: the type " + string(s.Sink.Kind) + " does not use it")
	}
	if s.Output && s.Local && s.Sink.Kind != "" && c.Placement != Everywhere {
		c.warn("LOCAL has no effect on " + s.Name + ": like the inputs, the queue of the sink is replicated")
	}
}

// checkWrittenEventTime checks event.time on a stream that the program writes. It sets the time of published messages. For the program's
// own queries a row keeps the time that it has, because only inputs have watermarks.
func (c *checker) checkWrittenEventTime(s *Stream) {
	changesTime := func(q *Query) bool { return q.Into == s && !q.isEventTime(q.Select[s.Time].Expr) }
	if s.Time < 0 || !slices.ContainsFunc(c.Queries, changesTime) {
		return
	}
	if s.read {
		c.reportMistake(s.at, "event.time has no effect on "+s.Name+", because this program both writes and reads it",
			"leave the option out, or read the stream with it in a second pipeline")
	}
}

// isEventTime reports whether a column is known to hold the time of the query's result.
func (q *Query) isEventTime(column ast.Expr) bool {
	field, ok := column.(*ast.Ref)
	switch {
	case !ok:
		return false
	case q.Window != nil:
		return field.Var == q.Window.EventTime
	}
	from := q.From
	if q.Join != nil {
		from = q.Join.Stream // its fields come first in the joined row
	}
	return field.Var == q.From.EventTime || from.Time >= 0 && field.Var == q.From.Row[from.Time]
}

// checkInitialPosition warns of an input that takes its position from another declaration, and reports one whose own position is overridden.
func (c *checker) checkInitialPosition(s *Stream) {
	const option = "subscription.initial.position"
	switch earliest := c.StartsEarliest(s.Target); {
	case !s.Input || s.Connector != nil:
	case s.initialPosition == "" && earliest:
		c.warn(s.Name + " has no " + option + ", so it follows another declaration and starts with the earliest message: write 'Earliest' or 'Latest' in its options")
	case s.initialPosition != "" && earliest != (s.initialPosition == "earliest"):
		c.reportMistake(s.at, "two sources read "+s.Target+" from different positions", "give both the same "+option)
	}
}

// checkHint reports an annotation without effect whose arguments ask for other results.
func (c *checker) checkHint(a *annotationCall) {
	disabled := slices.ContainsFunc(a.settings, func(s setting) bool { return s.text == "enable" && strings.EqualFold(s.value, "false") })
	setsClock := slices.ContainsFunc(a.settings, func(s setting) bool { return s.text == "idle.time" || s.text == "increment" })
	switch {
	case strings.EqualFold(a.option, "playback") && setsClock:
		c.reportMistake(a.at, "the arguments of @App:playback have no effect", "write @App:idle('10 sec'), after which event time follows the real time")
	case strings.EqualFold(a.text, "purge") && !disabled && c.purgeWouldReset(a.at):
		c.reportMistake(a.at, "@purge does not reset totals, windows of a length or patterns",
			"leave it out, and write a window such as SESSION(1 hour), WITHIN after a pattern, or purge.retentionPeriod in an aggregation")
	}
}

// purgeWouldReset reports whether the @purge at an offset covers state that does not expire. Before a partition it covers only that.
func (c *checker) purgeWouldReset(at int) bool {
	next := slices.IndexFunc(c.statements, func(s *statement) bool { return s.at > at })
	if next < 0 || c.statements[next].partitionBlock == nil {
		return slices.ContainsFunc(c.Queries, (*Query).keepsStateForever)
	}
	return slices.ContainsFunc(c.statements, func(s *statement) bool {
		return s.partitionBlock == c.statements[next].partitionBlock &&
			slices.ContainsFunc(c.Queries, func(q *Query) bool { return q.Into.Name == s.into.text && q.keepsStateForever() })
	})
}

// keepsStateForever reports whether a query has state that the passing of time does not free.
func (q *Query) keepsStateForever() bool {
	w, j := q.Window, q.StreamJoin
	return q.Into.Aggregated ||
		w != nil && (w.Kind == Running || w.Kind == Batch || w.Kind == LastRows) ||
		j != nil && (j.Sides[0].Kind == LastRows || j.Sides[1].Kind == LastRows) ||
		q.Pattern != nil && q.Pattern.Within == 0 ||
		q.Rate != nil && (q.Rate.Events || q.Rate.Kind == RateSnapshot)
}
