package flow

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// A streaming query keeps its state as key-value entries (cells), grouped by key prefix (matchSpace, headSpace and so on). The older
// format, version 1, has all state in one record (version1.go). This file exports cells to that record, and imports them from it, for the
// operators that buffer rows. A pattern, such as "A, then B", buffers partial matches, and each of its conditions is a stage. A join
// buffers both inputs. An output rate (OUTPUT ... EVERY) delays results.
//
// PARTITION WITH runs a query separately for each value of a key, called a part. The record has one section per operator and part. Below,
// begun says that a match has started, first and last are its event times, taken is its progress within the current stage, and depth
// counts the pipelines that a row has passed through:
//
//	pattern:           watermark | begun | for each stage, join keys: key, matches: first, last - first, depth, fields, a null
//	branching pattern: watermark | begun | join keys: key, matches: first, last - first, depth, stage, taken, fields
//	join of streams:   watermark | for each side: join keys: key, rows: time, depth, fields | if count-based, the key of each row by arrival
//	output rate:       watermark | periods: start or number of rows, delayed rows | the delayed rows of OUTPUT SNAPSHOT

// exportMatches encodes the partial matches of a pattern. stages is the number of stages that have lists of their own, and appendRest
// encodes what follows the times and depth of a match.
func (o *matches) exportMatches(stages int, appendRest func(b []byte, p *partialMatch) []byte) map[string][]byte {
	type section struct {
		begun bool
		lists []autoMap[encodedList]
	}
	var parts autoMap[section]
	o.eachCell(startedSpace, func(_, _ []byte) { parts.entry(o.r.partitionKey).begun = true })
	o.eachCell(matchSpace, func(rest, cell []byte) {
		key, _ := cutJSON(rest)
		s, p := parts.entry(o.r.partitionKey), o.read(nil, 0, cell)
		if s.begun = true; s.lists == nil {
			s.lists = make([]autoMap[encodedList], stages)
		}
		s.lists[min(p.stage, stages-1)].entry(key).add(appendRest(append(appendTimes(nil, p.firstTime, p.Time), p.Depth), &p))
	})
	return parts.sections(o.q, func(s *section) []byte {
		b := appendBool(binary.AppendVarint(nil, o.watermark), s.begun)
		for _, lists := range s.lists {
			b = appendLists(b, lists)
		}
		return append(b, make([]byte, stages-len(s.lists))...)
	})
}

// importMatches is the inverse of exportMatches. readRest reads the rest of a match, and stores it.
func (o *matches) importMatches(dec *decoder, stages int, readRest func(p *partialMatch, list []byte)) {
	if dec.bool() {
		o.markStarted(nil)
	}
	for stage := range stages {
		dec.lists(func(key []byte) {
			p := o.emptyMatch(eventMeta{})
			p.firstTime, p.Time = dec.times()
			p.Depth, p.stage = dec.byte(), stage
			readRest(&p, appendOrdered(append(append(o.appendPartitionKey(nil), key...), 0), uint64(stage)))
		})
	}
}

func (o *pattern) exportSections() map[string][]byte {
	return o.exportMatches(len(o.q.stages), func(b []byte, p *partialMatch) []byte { return appendRow(b, p.row) })
}

func (o *pattern) importSection(dec *decoder, _ int64) {
	o.importMatches(dec, len(o.q.stages), func(p *partialMatch, list []byte) {
		dec.row(p.row)
		o.storeWaiting(p, list)
	})
}

func (o *branchingPattern) exportSections() map[string][]byte {
	return o.exportMatches(1, func(b []byte, p *partialMatch) []byte {
		return appendRow(appendUints(b, uint64(p.stage), uint64(p.stageProgress)), p.row[:len(p.row)-1])
	})
}

func (o *branchingPattern) importSection(dec *decoder, _ int64) {
	o.importMatches(dec, 1, func(p *partialMatch, list []byte) {
		if p.stage, p.stageProgress = int(dec.uint()), int(dec.uint()); p.stage < 0 || p.stage >= len(o.q.stages) {
			dec.fail()
			return
		}
		dec.row(p.row[:len(p.row)-1])
		o.addToList(p, list)
		o.store(p)
	})
}

func (o *streamJoin) exportSections() map[string][]byte {
	type side struct {
		rows  autoMap[encodedList]
		order encodedList
	}
	var all []bufferedRow
	// The buffered rows of each join key form one linked list per side. headSpace has the heads of these lists.
	o.eachCell(headSpace, func(_, cell []byte) {
		dec := o.decode(cell)
		for i := range 2 {
			for x, found := o.followLink(i, dec.link()); found; x, found = o.followLink(i, x.next) {
				all = append(all, x)
			}
		}
	})
	slices.SortFunc(all, byArrival)
	var parts autoMap[[2]side]
	for i := range all {
		x := &all[i]
		part, key := cutJSON(x.scope)
		s := &parts.entry(part)[x.side]
		if s.rows.entry(key).add(append(appendMeta(nil, x.eventMeta), x.fields...)); o.isCountBased(x.side) {
			s.order.add(appendText(nil, key))
		}
	}
	return parts.sections(o.q, func(sides *[2]side) []byte {
		b := binary.AppendVarint(nil, o.watermark)
		for _, s := range sides {
			b = s.order.append(appendLists(b, s.rows))
		}
		return b
	})
}

func (o *streamJoin) importSection(dec *decoder, _ int64) {
	for side := range 2 {
		insert := func(key []byte, x *bufferedRow) {
			o.scope = append(o.appendPartitionKey(o.scope[:0]), key...)
			o.insert(side, o.heads(o.scope), x.fields, x.eventMeta)
		}
		rowsByKey := map[string][]bufferedRow{}
		dec.lists(func(key []byte) {
			x := bufferedRow{eventMeta: dec.meta()}
			dec.row(o.fieldsOf(side))
			if x.fields = appendRow(nil, o.fieldsOf(side)); o.isCountBased(side) {
				rowsByKey[string(key)] = append(rowsByKey[string(key)], x)
			} else {
				insert(key, &x)
			}
		})
		// A count-based window needs its rows in arrival order, which this list of join keys gives.
		for range dec.count() {
			key := dec.text()
			if rows := rowsByKey[string(key)]; len(rows) > 0 {
				insert(key, &rows[0])
				rowsByKey[string(key)] = rows[1:]
			}
		}
	}
}

// rateSection collects the version 1 section of an output rate, the operator for OUTPUT ... EVERY, during export.
type rateSection struct {
	starts  []int64 // of the periods
	periods []encodedList
	latest  encodedList // the latest row of each group, for OUTPUT SNAPSHOT
}

// period returns the rows of a period, which is the last one or a new one.
func (s *rateSection) period(start int64) *encodedList {
	if n := len(s.starts); n == 0 || s.starts[n-1] != start {
		s.starts, s.periods = append(s.starts, start), append(s.periods, encodedList{})
	}
	return &s.periods[len(s.periods)-1]
}

func (o *rate) encodeSection(s *rateSection) []byte {
	b := appendUints(binary.AppendVarint(nil, o.watermark), uint64(len(s.starts)))
	for i, start := range s.starts {
		b = s.periods[i].append(binary.AppendVarint(b, start))
	}
	return s.latest.append(b)
}

// importRows reads a list of delayed rows.
func (o *rate) importRows(dec *decoder, put func(group, cell []byte)) {
	width := len(o.q.From.Row)
	if o.q.Window != nil {
		width = len(o.q.Window.Row) + 2 // Window.EventTime and Window.Start
	}
	for range dec.count() {
		x := dec.delayedRow()
		if len(x.row) != 0 && len(x.row) != width {
			dec.fail()
		}
		put(x.group, x.append(nil))
	}
}

func (o *rowRate) exportSections() map[string][]byte {
	var parts autoMap[rateSection]
	// openSpace has the batch of rows that each part is still filling.
	o.eachCell(openSpace, func(_, cell []byte) {
		dec := o.decode(cell)
		b := dec.batch()
		rows := parts.entry(o.r.partitionKey).period(int64(b.rows))
		o.scan(o.batches.memberKey(b, nil), nil, func(_, cell []byte) bool {
			rows.add(cell)
			return true
		})
	})
	return parts.sections(o.q, o.encodeSection)
}

func (o *rowRate) importSection(dec *decoder, _ int64) {
	for range dec.count() {
		b := batch{id: o.r.nextSequence(), rows: uint64(dec.int())}
		o.importRows(dec, func(group, cell []byte) {
			number := o.assignSequence(int64(b.id), group)
			o.table.Insert(o.batches.memberKey(b, number), cell)
		})
		o.batches.store(b)
	}
	dec.skipEmpty(1) // the list of snapshot rows, which only a timeRate fills
}

func (o *timeRate) exportSections() map[string][]byte {
	var parts autoMap[rateSection]
	o.eachTimer(rowSpace, func(end int64, key, cell []byte) {
		if !bytes.Equal(o.restorePartitionKey(key), []byte{snapshotNumber}) { // skip the timer of OUTPUT SNAPSHOT, which holds no row
			parts.entry(o.r.partitionKey).period(end - o.interval).add(cell)
		}
	})
	o.eachCell(groupSpace, func(_, cell []byte) { parts.entry(o.r.partitionKey).latest.add(cell) })
	return parts.sections(o.q, o.encodeSection)
}

func (o *timeRate) importSection(dec *decoder, watermark int64) {
	for range dec.count() {
		end := saturatingAdd(dec.int(), o.interval)
		o.importRows(dec, func(group, cell []byte) { o.put(end, o.assignSequence(end, group), cell) })
	}
	o.importRows(dec, func(group, cell []byte) {
		o.table.Insert(o.latestKey(group), cell)
		o.scheduleSnapshot(saturatingAdd(watermark, o.interval), false)
	})
}
