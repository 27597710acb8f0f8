package flow

// A streaming query keeps its state as key-value entries (cells), grouped by key prefix (matchSpace, headSpace and so on). The older
// format, version 1, has all state in one record (version1.go). This file imports cells from that record, for the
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

// importMatches reads the partial matches of a pattern. stages is the number of stages that have lists of their own.
// readRest reads the rest of a match, and stores it.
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

func (o *pattern) importSection(dec *decoder, _ int64) {
	o.importMatches(dec, len(o.q.stages), func(p *partialMatch, list []byte) {
		dec.row(p.row)
		o.storeWaiting(p, list)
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
