package spill

import "slices"

// Budget is the query's account of memory and work.
type Budget interface {
	// Share is the memory that an operator may hold however much the others do.
	Share() int64
	// MustSpill reports whether an operator that holds so many bytes must spill instead of taking more.
	MustSpill(held, more int64) bool
	Grow(bytes int64) error
	Shrink(bytes int64)
	// Step counts one record, and fails once the query must stop.
	Step() error
}

// Sorter is a stable external merge sort. It needs no file while its records fit into the budget. No key may be a proper prefix of
// another. Call Add, then Finish, then Next.
type Sorter struct {
	space    *Space
	operator Operator
	budget   Budget
	held     int64 // charged to the budget
	peak     int64 // of held
	bytes    int64 // of all keys and payloads
	records  int64 // that were added
	maxKey   int
	batch    batch
	at       int // the next entry of the batch, if there are no runs
	writer   *writer
	runs     []run
	merger   *merger
}

// NewSorter returns an empty sorter.
func (s *Space) NewSorter(operator Operator, budget Budget) *Sorter {
	return &Sorter{space: s, operator: operator, budget: budget, batch: batch{chunkBytes: int(min(budget.Share()/4, maxBufferBytes))}}
}

// maxRunBytes bounds the runs after the first. Larger ones are no faster, and take memory from other operators.
const maxRunBytes = 8 << 20

// Add copies a record.
func (s *Sorter) Add(key, payload []byte) error {
	chunk := s.batch.newChunkBytes(maxHeaderBytes + len(key) + len(payload))
	if chunk > 0 {
		s.batch.trim()
	}
	more := s.batch.bytes + int64(chunk+entryBytes) - s.held
	full := more > 0 && (len(s.runs) > 0 && s.held+more > maxRunBytes || s.budget.MustSpill(s.held, more))
	if full && s.batch.records > 0 {
		if err := s.writeBatch(); err != nil {
			return err
		}
		if s.held > maxRunBytes {
			s.releaseMemory()
		}
		return s.Add(key, payload)
	}
	s.bytes, s.maxKey = s.bytes+int64(len(key)+len(payload)), max(s.maxKey, len(key))
	s.records++
	if full { // the record alone is too large
		return s.writeRun(func(w *writer) error { return w.add(key, payload) })
	}
	if more > 0 {
		if err := s.grow(more); err != nil {
			return err
		}
	}
	s.batch.add(key, payload, chunk)
	return nil
}

func (s *Sorter) grow(bytes int64) error {
	s.held += bytes
	s.peak = max(s.peak, s.held)
	return s.budget.Grow(bytes)
}

func (s *Sorter) releaseMemory() {
	s.budget.Shrink(s.held)
	s.held, s.batch, s.merger = 0, batch{chunkBytes: s.batch.chunkBytes}, nil
}

func (s *Sorter) writeRun(write func(*writer) error) (err error) {
	if s.writer == nil {
		if s.writer, err = s.space.newWriter(s.operator, bufferBytes(s.budget.Share()/4)); err != nil {
			return err
		}
	}
	if err := write(s.writer); err != nil {
		return err
	}
	r, err := s.writer.endRun()
	s.runs = append(s.runs, r)
	return err
}

func (s *Sorter) writeBatch() error {
	s.batch.sort()
	defer s.batch.reset()
	return s.writeRun(func(w *writer) error {
		for _, e := range s.batch.entries {
			if _, err := w.out.Write(s.batch.encoded(e)); err != nil {
				return err
			}
			if err := s.budget.Step(); err != nil {
				return err
			}
		}
		return nil
	})
}

// Flush moves all records to disk, and releases their memory.
func (s *Sorter) Flush() error {
	defer s.releaseMemory()
	if s.batch.records == 0 {
		return nil
	}
	return s.writeBatch()
}

// Adopt takes over the records of a flushed sorter, which may be another task's.
func (s *Sorter) Adopt(other *Sorter) {
	s.runs, other.runs = append(s.runs, other.runs...), nil
	s.bytes, s.maxKey, s.peak = s.bytes+other.bytes, max(s.maxKey, other.maxKey), max(s.peak, other.peak)
}

// Finish ends the input.
func (s *Sorter) Finish() (err error) {
	if len(s.runs) == 0 {
		s.batch.sort()
		return nil
	}
	if err := s.Flush(); err != nil {
		return err
	}
	memory := max(s.budget.Share(), s.peak/2) // the operators above begin to need memory now
	fanIn := min(len(s.runs), max(2, int(memory/int64(minBufferBytes+s.maxKey))))
	buffer := bufferBytes(memory/int64(fanIn) - int64(s.maxKey))
	if err := s.grow(int64(fanIn) * int64(buffer+s.maxKey)); err != nil {
		return err
	}
	for len(s.runs) > fanIn {
		if err := s.mergePass(fanIn, buffer); err != nil {
			return err
		}
	}
	s.writer = nil
	s.merger, err = newMerger(s.runs, buffer)
	return err
}

// mergePass merges adjacent runs into a new file, so that the old one can be removed.
func (s *Sorter) mergePass(fanIn, buffer int) error {
	old := s.runs
	defer removeFiles(old)
	s.runs, s.writer = nil, nil
	for runs := range slices.Chunk(old, fanIn) {
		var err error
		if s.merger, err = newMerger(runs, buffer); err != nil {
			return err
		}
		if err := s.writeRun(func(w *writer) error { return s.Each(w.add) }); err != nil {
			return err
		}
	}
	return nil
}

// Next returns the next record in order, which is valid until the next call.
func (s *Sorter) Next() (key, payload []byte, ok bool, err error) {
	if err := s.budget.Step(); err != nil {
		return nil, nil, false, err
	}
	if s.merger != nil {
		return s.merger.next()
	}
	if s.at >= len(s.batch.entries) {
		return nil, nil, false, nil
	}
	key, payload = s.batch.record(s.batch.entries[s.at])
	s.at++
	return key, payload, true, nil
}

// Each visits the remaining records.
func (s *Sorter) Each(visit func(key, payload []byte) error) error {
	for {
		key, payload, ok, err := s.Next()
		if !ok {
			return err
		}
		if err := visit(key, payload); err != nil {
			return err
		}
	}
}

// Close releases the memory and the files. The sorter is empty afterwards.
func (s *Sorter) Close() {
	s.releaseMemory()
	removeFiles(s.runs)
	s.runs, s.writer = nil, nil
}

func removeFiles(runs []run) {
	for _, r := range runs {
		r.file.remove()
	}
}
