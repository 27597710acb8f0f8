package parquetfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/andybalholm/brotli"
	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/parquet-go/parquet-go/format"
	"github.com/pierrec/lz4/v4"
)

var errPageSize = errors.New("it does not have the size that it declares")

// decompressor decompresses pages, never beyond the size that they declare.
type decompressor struct{ zstd *zstd.Decoder }

func (d *decompressor) decompress(codec format.CompressionCodec, page []byte, size int) ([]byte, error) {
	if codec == format.Uncompressed || size == 0 {
		return page[:min(size, len(page))], nil
	}
	out := make([]byte, size)
	var err error
	switch codec {
	case format.Snappy:
		if n, _ := snappy.DecodedLen(page); n != size {
			err = errPageSize
		} else {
			out, err = snappy.Decode(out, page)
		}
	case format.Gzip:
		var in *gzip.Reader
		if in, err = gzip.NewReader(bytes.NewReader(page)); err == nil {
			err = readExactly(in, out)
		}
	case format.Brotli:
		err = readExactly(brotli.NewReader(bytes.NewReader(page)), out)
	case format.Zstd:
		if d.zstd == nil {
			if d.zstd, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecodeAllCapLimit(true)); err != nil {
				return nil, err
			}
		}
		out, err = d.zstd.DecodeAll(page, out[:0])
	case format.Lz4, format.Lz4Raw:
		if codec == format.Lz4Raw || !decompressHadoopLZ4(page, out) {
			size, err = lz4.UncompressBlock(page, out)
		}
	default:
		return nil, fmt.Errorf("the compression %s (%d) can't be read; write the file with Snappy, zstd or gzip", codec, codec)
	}
	if err == nil && len(out) != size {
		err = errPageSize
	}
	if err != nil {
		return nil, corruptionf("a page in %s can't be decompressed: %v", codec, err)
	}
	return out, nil
}

func readExactly(in io.Reader, out []byte) error {
	if _, err := io.ReadFull(in, out); err != nil {
		return err
	}
	// The checksum is verified when the end is read.
	n, err := io.CopyN(io.Discard, in, 1)
	if n > 0 {
		return errPageSize
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// decompressHadoopLZ4 decodes blocks that are prefixed with their uncompressed and compressed sizes. It returns false for any
// other framing: other writers store one raw block under the same codec.
func decompressHadoopLZ4(page, out []byte) bool {
	for len(page) >= 8 {
		size, packed := int64(binary.BigEndian.Uint32(page)), int64(binary.BigEndian.Uint32(page[4:]))
		if page = page[8:]; packed > int64(len(page)) || size > int64(len(out)) {
			return false
		}
		if n, err := lz4.UncompressBlock(page[:packed], out[:size]); err != nil || int64(n) != size {
			return false
		}
		page, out = page[packed:], out[size:]
	}
	return len(page) == 0 && len(out) == 0
}

func (d *decompressor) close() {
	if d.zstd != nil {
		d.zstd.Close()
	}
}
