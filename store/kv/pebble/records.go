package pebble

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"slices"

	"github.com/selvedge-db/selvedge/internal/env/disk"
)

// Pebble's reader stops without an error at the first invalid record of the newest write-ahead log and of the manifest, and
// does not say what follows. This file reads the same format to find out. Both files consist of blocks, and a record is one or
// more chunks:
//
//	checksum u32 | length u16 | type u8 | log number u32, from type 5 | synced offset u64, from type 9 | payload
//
// The types come in groups of four: a whole record, and its first, middle and last chunk. Zeros pad the end of a block that is too
// short for a header.
const (
	blockBytes          = 32 << 10
	manifestHeaderBytes = 7
	recycledHeaderBytes = 11
	logHeaderBytes      = 19
	firstLogType        = 5
	firstSyncedType     = 9
	lastType            = 12
	checksumConstant    = 0xa282ead8 // Pebble adds it to the rotated CRC
)

// recordScan is the result of scanning a log or a manifest.
type recordScan struct {
	intactBytes      int64 // bytes that Pebble reads: whole records, their padding and the end mark of a closed log
	usedBytes        int64 // bytes up to the last data of this log; zeros may follow, or in a reused file data of an earlier log
	laterRecords     int   // valid records after the first invalid chunk
	invalidWasSynced bool  // a later record shows that the invalid chunk had been synced
	size             int64
	// minUnflushedLog is the number of the oldest log that is not flushed to tables, according to the intact records of a
	// manifest.
	minUnflushedLog uint64
}

type chunk struct {
	size         int
	first, last  bool  // whether the chunk starts or ends its record
	syncedOffset int64 // the offset up to which the log was synced when the chunk was written
}

// recordScanner reads one file block by block.
type recordScanner struct {
	recordScan
	number              uint32 // the log's file number; 0 for a manifest
	table               *crc32.Table
	invalidOffset       int64  // offset of the first invalid chunk, -1 before it
	closed              bool   // the log's end mark was found
	pendingUnflushedLog uint64 // becomes minUnflushedLog when the current record is complete
}

// scanRecords reads a log with the given number, or a manifest with the number 0.
func scanRecords(f disk.FS, name string, number uint32) (_ recordScan, err error) {
	file, err := f.Open(name)
	if err != nil {
		return recordScan{}, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	s := recordScanner{number: number, table: crc32.MakeTable(crc32.Castagnoli), invalidOffset: -1}
	block := make([]byte, blockBytes)
	for !s.closed {
		n, err := io.ReadFull(file, block)
		if err != nil && err != io.EOF && err != io.ErrUnexpectedEOF {
			return recordScan{}, err
		}
		s.searchChunks(block[:n], s.readChunks(block[:n]))
		if s.size += int64(n); n < blockBytes {
			break
		}
	}
	if s.closed {
		s.size = s.usedBytes
	}
	return s.recordScan, nil
}

// readChunks reads the valid chunks of a block, and returns where they end.
func (s *recordScanner) readChunks(block []byte) (at int) {
	for s.invalidOffset < 0 && at < len(block) {
		rest := block[at:]
		c, valid := s.parseChunk(rest)
		switch {
		case s.isEndMark(rest):
			c, s.closed = chunk{size: recycledHeaderBytes, last: s.intactBytes == s.usedBytes}, true
		case !valid && len(block) == blockBytes && s.isPadding(rest):
			c = chunk{size: len(rest), last: s.intactBytes == s.usedBytes}
		case !valid:
			s.markInvalid(rest, s.size+int64(at))
			return at
		case s.number == 0 && c.first:
			s.pendingUnflushedLog = max(s.pendingUnflushedLog, unflushedLog(rest[manifestHeaderBytes:c.size]))
		}
		at += c.size
		if s.usedBytes = s.size + int64(at); c.last {
			s.intactBytes, s.minUnflushedLog = s.usedBytes, s.pendingUnflushedLog
		}
		if s.closed {
			return len(block)
		}
	}
	return at
}

// unflushedLog reads the number of the oldest unflushed log from the beginning of a manifest's record; 0 when it has none.
func unflushedLog(edit []byte) uint64 {
	const comparerTag, logTag = 1, 2
	if len(edit) > 1 && edit[0] == comparerTag {
		edit = edit[min(2+int(edit[1]), len(edit)):]
	}
	if len(edit) == 0 || edit[0] != logTag {
		return 0
	}
	number, _ := binary.Uvarint(edit[1:])
	return number
}

// markInvalid records the first invalid chunk. It counts as used unless it may be left over from an earlier log in the
// same file.
func (s *recordScanner) markInvalid(rest []byte, offset int64) {
	s.invalidOffset = offset
	if isZero(rest) {
		return
	}
	size := len(rest)
	if len(rest) >= recycledHeaderBytes {
		earlier := recordScanner{number: binary.LittleEndian.Uint32(rest[7:]), table: s.table}
		_, valid := earlier.parseChunk(rest)
		if earlier.number != s.number && (valid || offset > 0) || rest[6] == firstLogType && isZero(rest[:6]) {
			return
		}
		size = min(size, logHeaderBytes+int(binary.LittleEndian.Uint16(rest[4:])))
	}
	s.usedBytes = offset + int64(size)
}

// searchChunks tries every offset after the first invalid chunk for a valid one.
func (s *recordScanner) searchChunks(block []byte, at int) {
	for ; at < len(block) && !s.closed; at++ {
		if s.isEndMark(block[at:]) {
			s.usedBytes, s.closed = s.size+int64(at+recycledHeaderBytes), true
		} else if c, valid := s.parseChunk(block[at:]); valid {
			if c.first {
				s.laterRecords++
			}
			s.usedBytes, s.invalidWasSynced = s.size+int64(at+c.size), s.invalidWasSynced || c.syncedOffset > s.invalidOffset
			at += c.size - 1
		}
	}
}

func (s *recordScanner) parseChunk(b []byte) (c chunk, valid bool) {
	if len(b) < manifestHeaderBytes || b[6] == 0 || b[6] > lastType || (b[6] < firstLogType) != (s.number == 0) {
		return c, false
	}
	header := [...]int{manifestHeaderBytes, recycledHeaderBytes, logHeaderBytes}[(b[6]-1)/4]
	c.size = header + int(binary.LittleEndian.Uint16(b[4:]))
	if c.size > len(b) || s.number != 0 && binary.LittleEndian.Uint32(b[7:]) != s.number {
		return c, false
	}
	position := (b[6] - 1) % 4
	c.first, c.last = position <= 1, position == 0 || position == 3
	if b[6] >= firstSyncedType {
		c.syncedOffset = int64(binary.LittleEndian.Uint64(b[recycledHeaderBytes:]))
	}
	sum := crc32.Checksum(b[6:c.size], s.table)
	return c, binary.LittleEndian.Uint32(b) == (sum>>15|sum<<17)+checksumConstant
}

// hasLongHeader reports whether b begins with a chunk that has a synced offset.
func hasLongHeader(b []byte) bool { return len(b) >= logHeaderBytes && b[6] >= firstSyncedType }

// isEndMark recognises the empty chunk with the next log number that closes a log.
func (s *recordScanner) isEndMark(b []byte) bool {
	return s.number != 0 && len(b) >= recycledHeaderBytes && b[6] == firstLogType && isZero(b[:6]) && binary.LittleEndian.Uint32(b[7:]) == s.number+1
}

func (s *recordScanner) isPadding(rest []byte) bool {
	return len(rest) < manifestHeaderBytes || s.number != 0 && len(rest) < logHeaderBytes && isZero(rest)
}

func isZero(b []byte) bool { return !slices.ContainsFunc(b, func(c byte) bool { return c != 0 }) }
