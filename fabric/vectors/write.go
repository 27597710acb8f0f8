package vectors

import (
	"encoding/binary"
	"slices"

	"github.com/selvedge-db/selvedge/fabric/vectors/kernel"
)

const (
	blockMembers = 64
	// shortBlock is the number of members below which a block is extended, so that small rounds leave no block for each vector.
	shortBlock = 6
)

// roundWriter encodes the drafts of a round.
type roundWriter struct {
	stored         *snapshot
	writer         Writer
	residual       []float32
	code           code
	codes, vectors []byte // of the block that is being written
}

func (r *round) write() (err error) {
	w := &roundWriter{stored: r.stored, writer: r.writer, residual: r.scratch}
	entries, used := make([]entry, len(r.drafts)), 0
	for i, d := range r.drafts {
		if d.rewritten {
			entries[i] = w.rewrite(d)
		} else if entries[i], err = w.extend(d); err != nil {
			return err
		}
		if entries[i].Members > 0 {
			used = i + 1
		}
	}
	return w.writeDirectory(entries[:used])
}

func (w *roundWriter) set(content []byte, kind byte, numbers ...int) (checksum uint64) {
	stored, checksum := frame(content)
	w.writer.Set(w.stored.key(kind, numbers...), stored)
	return checksum
}

func (w *roundWriter) delete(kind byte, numbers ...int) {
	w.writer.Delete(w.stored.key(kind, numbers...))
}

// rewrite replaces all records of a cluster.
func (w *roundWriter) rewrite(d *draft) (e entry) {
	if len(d.members) > 0 {
		e.Centroid = w.set(appendFloats(nil, d.centroid...), kindCentroid, d.number)
		w.appendMembers(d, &e, 0)
	} else if d.before.Members > 0 {
		w.delete(kindCentroid, d.number)
	}
	for b := e.Blocks; b < d.before.Blocks; b++ {
		w.delete(kindCodes, d.number, int(b))
		w.delete(kindVectors, d.number, int(b))
	}
	if d.before.Deleted > 0 {
		w.delete(kindDeleted, d.number)
	}
	return e
}

// extend adds deletions and members to a cluster that keeps its centroid.
func (w *roundWriter) extend(d *draft) (e entry, err error) {
	e = d.before
	if d.positions != nil {
		e.Deleted, e.Version = uint32(d.deleted()), chain(e.Version, w.set(d.positions, kindDeleted, d.number))
	}
	if len(d.members) == 0 || e.Tail >= shortBlock {
		w.appendMembers(d, &e, 0)
		return e, nil
	}
	e.Blocks--
	if w.codes, err = w.stored.read(kindCodes, 0, d.number, int(e.Blocks)); err != nil {
		return e, err
	}
	if len(w.codes) < checksumBytes {
		return e, corrupt(kindCodes)
	}
	if w.vectors, err = w.stored.read(kindVectors, binary.LittleEndian.Uint64(w.codes), d.number, int(e.Blocks)); err != nil {
		return e, err
	}
	w.appendMembers(d, &e, e.Tail)
	return e, nil
}

// appendMembers writes the members of a draft and their locators. buffered counts the members that the first block has already.
func (w *roundWriter) appendMembers(d *draft, e *entry, buffered uint32) {
	for i, m := range d.members {
		if buffered == 0 {
			w.codes, w.vectors = binary.LittleEndian.AppendUint64(w.codes[:0], 0), w.vectors[:0]
		}
		kernel.AddScaled(w.residual, m.vector(w.residual), d.centroid, -1)
		w.code.encode(w.residual)
		if m.code = w.code; m.exact != nil {
			m.quantize(w.stored.Definition.Dimension)
		}
		w.codes, w.vectors = m.appendCode(w.codes), append(w.vectors, m.stored...)
		if m.located != d.number {
			w.writer.Set(w.stored.locatorKey(m.key), binary.AppendUvarint(nil, uint64(d.number)))
		}
		e.Members, e.Radius = e.Members+1, max(e.Radius, sqrt(m.square))
		if buffered++; buffered == blockMembers || i == len(d.members)-1 {
			binary.LittleEndian.PutUint64(w.codes, w.set(w.vectors, kindVectors, d.number, int(e.Blocks)))
			e.Version = chain(e.Version, w.set(w.codes, kindCodes, d.number, int(e.Blocks)))
			e.Blocks, e.Tail, buffered = e.Blocks+1, buffered, 0
		}
	}
}

// writeDirectory writes the pages that have changed, and then the root.
func (w *roundWriter) writeDirectory(entries []entry) error {
	var root []byte
	before, number, changed := w.stored.pages, 0, false
	for part := range slices.Chunk(entries, pageSlots) {
		if number < len(before) && slices.Equal(part, before[number].entries) {
			root = binary.LittleEndian.AppendUint64(root, before[number].checksum)
		} else {
			content, err := binary.Append(nil, binary.LittleEndian, part)
			if err != nil {
				return err
			}
			root, changed = binary.LittleEndian.AppendUint64(root, w.set(content, kindPage, number)), true
		}
		number++
	}
	for ; number < len(before); number, changed = number+1, true {
		w.delete(kindPage, number)
	}
	if changed && root == nil {
		w.delete(kindRoot)
	} else if changed {
		w.set(root, kindRoot)
	}
	return nil
}
