package xlsx

import (
	"encoding/binary"
	"encoding/xml"
	"errors"
	"math"

	"github.com/selvedge-db/selvedge/internal/env/spool"
)

// maxStringMemory limits the bytes of shared strings in memory. The same limit applies separately to their offsets.
const maxStringMemory = 16 << 20

// sharedStrings holds the texts to which cells refer by number.
type sharedStrings struct {
	texts, ends spillBuffer // the concatenated texts, and the end offset of each
	count       int64
}

func newSharedStrings(temp TempStorage, memory int) sharedStrings {
	return sharedStrings{texts: spillBuffer{temp: temp, limit: memory}, ends: spillBuffer{temp: temp, limit: memory}}
}

func (w *Workbook) loadStrings(part string) error {
	var text []byte
	return w.eachElement(part, math.MaxInt64, func(s *scanner, e xml.StartElement) (err error) {
		if e.Name.Local != "si" {
			return nil
		}
		if text, err = s.appendRichText(text[:0]); err != nil {
			return err
		}
		return w.strings.add(text)
	})
}

func (s *sharedStrings) add(text []byte) error {
	if err := s.texts.write(text); err != nil {
		return err
	}
	s.count++
	return s.ends.write(binary.LittleEndian.AppendUint64(nil, uint64(s.texts.size)))
}

func (s *sharedStrings) get(index int64) (string, error) {
	var bounds [16]byte
	err := s.ends.read(bounds[8:], 8*index)
	if err == nil && index > 0 {
		err = s.ends.read(bounds[:8], 8*(index-1))
	}
	if err != nil {
		return "", err
	}
	start, end := binary.LittleEndian.Uint64(bounds[:]), binary.LittleEndian.Uint64(bounds[8:])
	text := make([]byte, end-start)
	err = s.texts.read(text, int64(start))
	return string(text), err
}

func (s *sharedStrings) close() error { return errors.Join(s.texts.close(), s.ends.close()) }

// spillBuffer is an append-only buffer that spills to a temporary file. It keeps its first bytes in memory, because the first
// strings are used most. A read must not span more than one write.
type spillBuffer struct {
	temp  TempStorage
	limit int
	size  int64
	head  []byte
	file  *spool.File // follows head
	tail  []byte      // follows file
}

func (b *spillBuffer) write(p []byte) (err error) {
	if b.size += int64(len(p)); len(b.head) < b.limit {
		b.head = append(b.head, p...)
		return nil
	}
	if b.tail = append(b.tail, p...); len(b.tail) < min(b.limit, 64<<10) {
		return nil
	}
	if err := b.temp.Reserve(len(b.tail)); err != nil {
		return err
	}
	if b.file == nil {
		if b.file, err = spool.New(b.temp.Dir); err != nil {
			return err
		}
	}
	_, err = b.file.Write(b.tail)
	b.tail = b.tail[:0]
	return err
}

func (b *spillBuffer) read(p []byte, offset int64) (err error) {
	switch tailStart := b.size - int64(len(b.tail)); {
	case offset >= tailStart:
		copy(p, b.tail[offset-tailStart:])
	case offset < int64(len(b.head)):
		copy(p, b.head[offset:])
	default:
		_, err = b.file.ReadAt(p, offset-int64(len(b.head)))
	}
	return err
}

func (b *spillBuffer) close() error {
	if b.file == nil {
		return nil
	}
	return b.file.Close()
}
