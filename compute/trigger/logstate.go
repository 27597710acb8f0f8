package trigger

import (
	"maps"
	"slices"
)

// LogState is a JSON-encodable copy of a Log: the recent output lines and the call counts of a fabric's functions. It lets
// another machine continue the log with the same line numbers.
type LogState struct {
	Lines                   []LogLine
	Unpublished             map[uint64]bool   // the numbers of the lines that must never be published (LogLine.skipPublish)
	Last, PublishedLine     uint64            // the numbers of the newest line, and of the last one processed for the log stream
	Counts, PublishedCounts map[string]Counts // by function: the totals, and the part already published to the metric stream
}

// State returns a copy of the lines and counts.
func (l *Log) State() LogState {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := LogState{slices.Clone(l.lines), map[uint64]bool{}, l.lastNumber, l.publishedLine, maps.Clone(l.counts), maps.Clone(l.publishedCounts)}
	for _, line := range l.lines {
		if line.skipPublish {
			s.Unpublished[line.Number] = true
		}
	}
	return s
}

// Restore replaces the lines and counts. No runner may use the log during the call.
func (l *Log) Restore(s LogState) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines, l.bytes, l.lastNumber, l.publishedLine = slices.Clone(s.Lines), 0, s.Last, s.PublishedLine
	l.counts, l.publishedCounts = maps.Clone(s.Counts), maps.Clone(s.PublishedCounts)
	for i := range l.lines {
		line := &l.lines[i]
		line.skipPublish, l.bytes = s.Unpublished[line.Number], l.bytes+line.size()
	}
}
