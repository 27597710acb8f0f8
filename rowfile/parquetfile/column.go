package parquetfile

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"
)

// maxPageHeader leaves room for statistics that hold two long values.
const maxPageHeader = 16 << 20

// column is a cursor over the entries of one leaf of the schema. An entry is a repetition level, a definition level and, unless it is null, a value.
type column struct {
	reader         *Reader
	path           string
	physical       format.Type
	width          int // bytes of a value; 0 for BYTE_ARRAY
	maxRep, maxDef byte
	hasNonFinite   bool // a warning about NaN or an infinity has been given

	codec         format.CompressionCodec
	offset, end   int64 // the pages of the row group that are not read yet
	unreadEntries int64 // entries in those pages
	dictionary    values
	// The memory that the dictionary and the page have reserved.
	dictionaryBytes, pageBytes int64

	reps, defs   []byte
	entry, count int // index of the next entry in the page, and the number of its entries
	values       values
	indexes      []int32 // into the dictionary; nil if the page has values
	nextValue    int     // position in values or indexes
}

// startChunk moves to the column's part of a row group.
func (c *column) startChunk(chunk columnChunk) error {
	if chunk.File != "" {
		return fmt.Errorf("the values are in another file, %q; import the files that hold the data", chunk.File)
	}
	pages := chunk.Pages
	if pages.Type != c.physical {
		return corruptionf("its values are stored as another type than the schema says")
	}
	c.offset = pages.Data
	if pages.Dictionary > 0 && (pages.Dictionary < pages.Data || pages.Data == 0) {
		c.offset = pages.Dictionary
	}
	if c.offset < 0 || pages.Size < 0 || pages.Size > c.reader.size-c.offset || pages.Values < 0 {
		return corruptionf("the pages lie outside the file")
	}
	c.codec, c.end, c.unreadEntries = pages.Codec, c.offset+pages.Size, pages.Values
	c.releasePage()
	c.reader.memory -= c.dictionaryBytes
	c.dictionary, c.dictionaryBytes = values{}, 0
	return nil
}

func (c *column) releasePage() {
	c.reader.memory -= c.pageBytes
	c.reps, c.defs, c.values, c.indexes = nil, nil, values{}, nil
	c.pageBytes, c.entry, c.count, c.nextValue = 0, 0, 0, 0
}

// reserve charges bytes against the reader's limits. It is called before memory is allocated for the current page.
func (c *column) reserve(bytes int64) error {
	r := c.reader
	if bytes < 0 {
		return corruptionf("a page declares a negative size")
	}
	if bytes > r.limits.Memory-r.memory {
		return fmt.Errorf("the current pages of all columns need more than %d MiB of memory; the file is damaged, or has to be written with smaller row groups",
			r.limits.Memory>>20)
	}
	if err := r.limits.Reserve(r.footerBytes + r.memory + bytes); err != nil {
		return err
	}
	r.memory += bytes
	c.pageBytes += bytes
	r.decodedBytes += bytes
	return r.limits.Check(r.decodedBytes)
}

// hasNext reports whether the row group has another entry, and loads its page.
func (c *column) hasNext() (bool, error) {
	for c.entry == c.count {
		if c.unreadEntries == 0 {
			return false, nil
		}
		if err := c.readPage(); err != nil {
			return false, c.wrapError(err)
		}
	}
	return true, nil
}

func (c *column) wrapError(err error) error { return fmt.Errorf("column %q: %w", c.path, err) }

// levels returns the levels of the next entry, which has to exist.
func (c *column) levels() (rep, def byte, err error) {
	if c.entry == c.count {
		if more, err := c.hasNext(); err != nil {
			return 0, 0, err
		} else if !more {
			return 0, 0, c.wrapError(corruptionf("it has fewer rows than it declares"))
		}
	}
	if c.maxRep > 0 {
		rep = c.reps[c.entry]
	}
	if c.maxDef > 0 {
		def = c.defs[c.entry]
	}
	return rep, def, nil
}

// take consumes the next entry and returns its value. All columns of a group
// must agree on the levels that the caller expects.
func (c *column) take(rep, def byte) ([]byte, error) {
	nextRep, nextDef, err := c.levels()
	if err != nil {
		return nil, err
	}
	if nextRep != rep || nextDef != def {
		return nil, c.wrapError(corruptionf("the nesting of its values does not fit the other columns"))
	}
	if c.entry++; def < c.maxDef {
		return nil, nil
	}
	c.nextValue++
	if c.indexes == nil {
		return c.values.at(c.nextValue - 1), nil
	}
	index := int(c.indexes[c.nextValue-1])
	if index < 0 || index >= c.dictionary.count {
		return nil, c.wrapError(corruptionf("a value is not in the dictionary"))
	}
	return c.dictionary.at(index), nil
}

func (c *column) readHeader() (*format.PageHeader, error) {
	for window := int64(256); ; window *= 16 {
		text, err := readRange(c.reader.at, c.offset, min(window, c.end-c.offset))
		if err != nil {
			return nil, err
		}
		header := &format.PageHeader{}
		length, err := decodeThrift(text, header)
		if err == nil {
			c.offset += int64(length)
			return header, nil
		}
		if window >= min(maxPageHeader, c.end-c.offset) {
			return nil, corruptionf("the header of a page can't be read: %v", err)
		}
	}
}

func (c *column) readPage() error {
	c.releasePage()
	if c.offset == c.end {
		return corruptionf("it has fewer values than it declares")
	}
	start := c.offset
	h, err := c.readHeader()
	if err != nil {
		return err
	}
	compressed, size := int64(h.CompressedPageSize), int64(h.UncompressedPageSize)
	if compressed < 0 || size < 0 || compressed > c.end-c.offset {
		return corruptionf("a page is longer than its column")
	}
	if err := c.reserve(c.offset - start + max(compressed, size)); err != nil {
		return err
	}
	page, err := readRange(c.reader.at, c.offset, compressed)
	if err != nil {
		return err
	}
	c.offset += compressed
	switch {
	case h.CRC != 0 && uint32(h.CRC) != crc32.ChecksumIEEE(page):
		return corruptionf("the checksum of a page is wrong")
	case h.Type == format.DictionaryPage && h.DictionaryPageHeader.Valid:
		return c.readDictionary(h.DictionaryPageHeader.V, page, int(size))
	case h.Type == format.DataPage && h.DataPageHeader.Valid:
		return c.readPageV1(h.DataPageHeader.V, page, int(size))
	case h.Type == format.DataPageV2 && h.DataPageHeaderV2.Valid:
		return c.readPageV2(h.DataPageHeaderV2.V, page, int(size))
	case h.Type == format.IndexPage:
		return nil
	}
	return corruptionf("a page has the unknown type %d", h.Type)
}

func (c *column) readDictionary(h format.DictionaryPageHeader, page []byte, size int) error {
	page, err := c.reader.decompressor.decompress(c.codec, page, size)
	if err != nil {
		return err
	}
	if h.NumValues < 0 {
		return corruptionf("the dictionary declares %d values", h.NumValues)
	}
	c.dictionary, err = c.decodePlain(page, int(h.NumValues))
	c.dictionaryBytes, c.pageBytes = c.dictionaryBytes+c.pageBytes, 0
	return err
}

func (c *column) readPageV1(h format.DataPageHeader, page []byte, size int) error {
	page, err := c.reader.decompressor.decompress(c.codec, page, size)
	if err != nil {
		return err
	}
	var levels [2][]byte
	for i, encoding := range []format.Encoding{h.RepetitionLevelEncoding, h.DefinitionLevelEncoding} {
		if []byte{c.maxRep, c.maxDef}[i] == 0 {
			continue
		}
		if encoding != format.RLE {
			return encodingError(encoding)
		}
		if levels[i], page, err = cutLengthPrefixed(page); err != nil {
			return err
		}
	}
	return c.decodePage(int(h.NumValues), levels[0], levels[1], h.Encoding, page)
}

// cutLengthPrefixed splits off a run of bytes that has a 4-byte length prefix.
func cutLengthPrefixed(data []byte) (sized, rest []byte, err error) {
	if len(data) < 4 || int64(binary.LittleEndian.Uint32(data)) > int64(len(data)-4) {
		return nil, nil, errShortPage
	}
	end := 4 + int(binary.LittleEndian.Uint32(data))
	return data[4:end], data[end:], nil
}

func (c *column) readPageV2(h format.DataPageHeaderV2, page []byte, size int) (err error) {
	reps, defs := int(h.RepetitionLevelsByteLength), int(h.DefinitionLevelsByteLength)
	if reps < 0 || defs < 0 || defs > min(len(page), size)-reps {
		return errShortPage
	}
	data := page[reps+defs:]
	if !h.IsCompressed.Valid || h.IsCompressed.V {
		if data, err = c.reader.decompressor.decompress(c.codec, data, size-reps-defs); err != nil {
			return err
		}
	}
	return c.decodePage(int(h.NumValues), page[:reps], page[reps:reps+defs], h.Encoding, data)
}

func (c *column) decodePage(count int, reps, defs []byte, encoding format.Encoding, data []byte) (err error) {
	if count < 0 || int64(count) > c.unreadEntries {
		return corruptionf("a page declares %d values, more than its column has", count)
	}
	if c.reps, err = c.decodeLevels(reps, c.maxRep, count); err != nil {
		return err
	}
	if c.defs, err = c.decodeLevels(defs, c.maxDef, count); err != nil {
		return err
	}
	present := count
	for _, def := range c.defs {
		if def < c.maxDef {
			present--
		}
	}
	switch {
	case present == 0:
	case encoding == format.RLEDictionary || encoding == parquet.PlainDictionary.Encoding(): // files of Parquet 1 have the second one
		c.indexes, err = c.decodeIndexes(data, present)
	default:
		c.values, err = c.decodeValues(encoding, data, present)
	}
	c.count, c.unreadEntries = count, c.unreadEntries-int64(count)
	return err
}
