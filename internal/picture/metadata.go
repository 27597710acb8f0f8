package picture

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"io"
)

// metadata is what the decoders do not tell. A scan stops at the first thing that it cannot read, and leaves the error to the decoder.
type metadata struct {
	orientation  int     // as in EXIF, from 1 to 8; 0 if there is none
	coefficients float64 // per pixel, which the decoder of a progressive JPEG keeps
	headerBytes  int64   // of a JPEG, up to its first scan
	interlaced   bool    // of a PNG
	animated     bool    // of a WebP
}

// The markers of JPEG.
const (
	markerProgressive  = 0xc2
	markerFirstRestart = 0xd0
	markerLastRestart  = 0xd7
	markerScan         = 0xda
	markerExif         = 0xe1
)

const (
	exifPrefix   = "Exif\x00\x00"
	maxExifBytes = 64 << 10
	maxChunks    = 4096
)

// scanJPEG finds the segments as package image/jpeg does, which skips stray bytes between them.
func scanJPEG(file io.ReadSeeker) (m metadata) {
	r, buffer := bufio.NewReader(file), make([]byte, 1<<16)
	_, _ = r.Discard(2) // the signature, which detect has seen
	m.headerBytes = 2
	for last := byte(0); ; {
		marker, err := r.ReadByte()
		if m.headerBytes++; err != nil {
			return m
		}
		isSegment := last == 0xff && marker != 0 && marker != 0xff && (marker < markerFirstRestart || marker > markerLastRestart)
		if last = marker; !isSegment {
			continue
		}
		if _, err := io.ReadFull(r, buffer[:2]); err != nil || marker == markerScan {
			return m
		}
		body := buffer[:max(binary.BigEndian.Uint16(buffer), 2)-2]
		if _, err := io.ReadFull(r, body); err != nil {
			return m
		}
		m.headerBytes += int64(2 + len(body))
		if marker == markerProgressive {
			m.coefficients = max(m.coefficients, samplesPerPixel(body))
		} else if marker == markerExif && m.orientation == 0 && bytes.HasPrefix(body, []byte(exifPrefix)) {
			m.orientation = exifOrientation(body)
		}
	}
}

// samplesPerPixel reads the sampling factors in the header of a JPEG frame.
func samplesPerPixel(frame []byte) float64 {
	samples, first := 0, 0
	for i := 7; i < len(frame); i += 3 {
		factor := max(int(frame[i]>>4)*int(frame[i]&15), 1)
		if samples += factor; first == 0 {
			first = factor
		}
	}
	return float64(samples) / float64(max(first, 1))
}

func scanPNG(file io.ReadSeeker) (m metadata) {
	const signatureBytes, interlaceAt, checksumBytes = 8, 12, 4
	offset := int64(signatureBytes)
	for range maxChunks {
		head := readAt(file, offset, 8)
		if len(head) < 8 {
			break
		}
		length := int64(binary.BigEndian.Uint32(head))
		switch string(head[4:]) {
		case "IHDR":
			m.interlaced = m.interlaced || !bytes.Equal(readAt(file, offset+8+interlaceAt, 1), []byte{0})
		case "eXIf":
			m.orientation = exifOrientation(readAt(file, offset+8, min(length, maxExifBytes)))
		case "IDAT": // browsers ignore what follows the pixels too
			return m
		}
		offset += 8 + length + checksumBytes
	}
	m.interlaced = true // the header may not have been reached, so the estimate of memory assumes the worst
	return m
}

func scanWebP(file io.ReadSeeker) (m metadata) {
	const signatureBytes = 12
	offset := int64(signatureBytes)
	for range maxChunks {
		head := readAt(file, offset, 8)
		if len(head) < 8 {
			break
		}
		length := int64(binary.LittleEndian.Uint32(head[4:]))
		switch string(head[:4]) {
		case "ANIM":
			return metadata{animated: true}
		case "EXIF":
			return metadata{orientation: exifOrientation(readAt(file, offset+8, min(length, maxExifBytes)))}
		}
		offset += 8 + length + length%2
	}
	return m
}

// readAt returns fewer bytes at the end of the file, and after an error.
func readAt(file io.ReadSeeker, offset, length int64) []byte {
	if _, err := file.Seek(offset, io.SeekStart); err != nil {
		return nil
	}
	data := make([]byte, length)
	n, _ := io.ReadFull(file, data)
	return data[:n]
}

// exifOrientation returns the orientation in the first directory of EXIF data, or 0.
func exifOrientation(data []byte) int {
	const orientationTag, entryBytes, typeShort, typeLong = 0x0112, 12, 3, 4
	data = bytes.TrimPrefix(data, []byte(exifPrefix))
	var order binary.ByteOrder = binary.BigEndian
	if bytes.HasPrefix(data, []byte("II")) {
		order = binary.LittleEndian
	}
	if len(data) < 8 || order.Uint16(data[2:]) != 42 || int64(order.Uint32(data[4:]))+2 > int64(len(data)) {
		return 0
	}
	directory := data[order.Uint32(data[4:]):]
	for left, entry := order.Uint16(directory), directory[2:]; left > 0 && len(entry) >= entryBytes; left, entry = left-1, entry[entryBytes:] {
		var n uint32
		switch order.Uint16(entry[2:]) {
		case typeShort:
			n = uint32(order.Uint16(entry[8:]))
		case typeLong:
			n = order.Uint32(entry[8:])
		}
		if order.Uint16(entry) == orientationTag && n <= 8 {
			return int(n)
		}
	}
	return 0
}
