package picture

import (
	"bytes"
	"encoding/binary"
	"errors"
	"image"
	"image/color"
	"image/draw"
	"image/jpeg"
	"image/png"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The test images have four quarters, which a text names in the order of reading. Those in testdata are RGBW or RGB-, 96 by 64 pixels.
var palette = map[byte]color.NRGBA{'R': {255, 0, 0, 255}, 'G': {0, 255, 0, 255}, 'B': {0, 0, 255, 255}, 'W': {255, 255, 255, 255}, 'K': {0, 0, 0, 255}, '-': {}}

func paint(on draw.Image, quarters string) image.Image {
	half := on.Bounds().Size().Div(2)
	for i := range 4 {
		draw.Draw(on, image.Rectangle{Max: half}.Add(image.Pt(i%2*half.X, i/2*half.Y)), image.NewUniform(palette[quarters[i]]), image.Point{}, draw.Src)
	}
	return on
}

func quartersOf(m image.Image) string {
	names, size := []byte("????"), m.Bounds().Size()
	near := func(a, b uint8) bool { return max(a, b)-min(a, b) < 40 }
	for i := range names {
		got := color.NRGBAModel.Convert(m.At(size.X*(1+i%2*2)/4, size.Y*(1+i/2*2)/4)).(color.NRGBA)
		for name, c := range palette {
			if near(got.R, c.R) && near(got.G, c.G) && near(got.B, c.B) && got.A == c.A {
				names[i] = name
			}
		}
	}
	return string(names)
}

func asJPEG(m image.Image) []byte {
	var out bytes.Buffer
	_ = jpeg.Encode(&out, m, nil)
	return out.Bytes()
}

func asPNG(m image.Image) []byte {
	var out bytes.Buffer
	_ = png.Encode(&out, m)
	return out.Bytes()
}

func withExif(file []byte, order binary.AppendByteOrder, orientation uint16) []byte {
	exif := []byte(exifPrefix + map[string]string{"BigEndian": "MM", "LittleEndian": "II"}[order.String()])
	exif = order.AppendUint16(order.AppendUint32(order.AppendUint16(exif, 42), 8), 2)
	for _, entry := range [][2]uint16{{0x0100, 5}, {0x0112, orientation}} {
		exif = append(order.AppendUint16(order.AppendUint32(order.AppendUint16(order.AppendUint16(exif, entry[0]), 3), 1), entry[1]), 0, 0)
	}
	exif = append(exif, "\x00\x00\x00\x00secret position"...)
	return slices.Concat(file[:2], binary.BigEndian.AppendUint16([]byte{0xff, markerExif}, uint16(len(exif)+2)), exif, file[2:])
}

func sample(t testing.TB, name string) []byte {
	data, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func resize(file io.ReadSeeker, box Box) ([]byte, string, error) {
	s, err := Open(file)
	if err != nil {
		return nil, "", err
	}
	return s.Resize(box)
}

func wantResult(t *testing.T, name string, file []byte, box Box, size image.Point, quarters string) {
	t.Helper()
	data, mediaType, err := resize(bytes.NewReader(file), box)
	if err != nil {
		t.Fatal(name, err)
	}
	m, format, err := image.Decode(bytes.NewReader(data))
	if err != nil || "image/"+format != mediaType || (format == "png") != strings.Contains(quarters, "-") || bytes.Contains(data, []byte("secret")) {
		t.Fatal(name, mediaType, format, err)
	}
	if got := m.Bounds().Size(); got != size || quarters != "" && quartersOf(m) != quarters {
		t.Errorf("%s: %v %s, want %v %s", name, got, quartersOf(m), size, quarters)
	}
}

func TestOrientations(t *testing.T) {
	t.Parallel()
	// EXIF defines each by the sides of the upright image at which the stored first row and first column lie.
	for orientation, stored := range []string{"RGBW", "RGBW", "GRWB", "WBGR", "BWRG", "RBGW", "GWRB", "WGBR", "BRWG", "RGBW"} {
		bounds := image.Rect(0, 0, 200, 100)
		if orientation >= 5 && orientation <= 8 {
			bounds = image.Rect(0, 0, 100, 200)
		}
		for _, order := range []binary.AppendByteOrder{binary.BigEndian, binary.LittleEndian} {
			file := withExif(asJPEG(paint(image.NewRGBA(bounds), stored)), order, uint16(orientation))
			wantResult(t, stored, file, Box{Width: 60}, image.Pt(60, 30), "RGBW")
		}
	}
}

func TestFormats(t *testing.T) {
	t.Parallel()
	bounds, box, size := image.Rect(0, 0, 96, 64), Box{Width: 48}, image.Pt(48, 32)
	for _, name := range []string{"progressive.jpg", "cmyk.jpg", "lossy.webp", "turned.webp", "turned.png", "animated.gif"} {
		wantResult(t, name, sample(t, name), box, size, "RGBW")
	}
	for _, name := range []string{"transparent.webp", "transparent-lossy.webp"} {
		wantResult(t, name, sample(t, name), box, size, "RGB-")
	}
	wantResult(t, "grey", asJPEG(paint(image.NewGray(bounds), "KWWK")), box, size, "KWWK")
	wantResult(t, "16 bits", asPNG(paint(image.NewNRGBA64(bounds), "RGB-")), box, size, "RGB-")
	wantResult(t, "a video after the photo", append(sample(t, "progressive.jpg"), bytes.Repeat([]byte{0xff, markerScan}, 200)...), box, size, "RGBW")
}

func TestBoxes(t *testing.T) {
	t.Parallel()
	file := asPNG(paint(image.NewRGBA(image.Rect(0, 0, 602, 302)), "RGBW"))
	for box, size := range map[Box]image.Point{{Width: 100, Height: 100}: {100, 50}, {Height: 33}: {66, 33}, {Width: 4096}: {602, 302},
		{40, 80, true}: {40, 80}, {1000, 1000, true}: {302, 302}} {
		wantResult(t, "quarters", file, box, size, "RGBW")
	}
	wantResult(t, "one pixel", file, Box{Width: 1}, image.Pt(1, 1), "")
	wantResult(t, "line", asPNG(image.NewGray(image.Rect(0, 0, 5000, 1))), Box{Height: 10}, image.Pt(4096, 1), "")
}

func TestRefusals(t *testing.T) {
	t.Parallel()
	progressive := sample(t, "progressive.jpg")
	lastScan := progressive[bytes.LastIndex(progressive, []byte{0xff, markerScan}) : len(progressive)-2]
	for want, file := range map[string][]byte{
		"HEIC": []byte("\x00\x00\x00\x18ftypheic"), "AVIF": []byte("\x00\x00\x00\x18ftypavif"), "SVG": []byte(`<?xml?><svg>`), "not a JPEG": nil,
		"animated WebP":           sample(t, "animated.webp"),
		"JPEG image is truncated": progressive[:len(progressive)-40],
		"PNG image is truncated":  sample(t, "turned.png")[:120],
		"WebP image is truncated": sample(t, "lossy.webp")[:60],
		"kind of JPEG":            bytes.Replace(progressive, []byte{0xff, markerProgressive}, []byte{0xff, 0xca}, 1),
		"10000 by 10000":          []byte("GIF89a\x10\x27\x10\x27\x00\x00\x00"),
		"scans":                   slices.Concat(progressive[:len(progressive)-2], bytes.Repeat(lastScan, maxScans), []byte{0xff, 0xd9}),
	} {
		if _, _, err := resize(bytes.NewReader(file), Box{Width: 8}); !errors.As(err, new(*Refusal)) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

// brokenFile fails in the place of its end.
type brokenFile struct{ *bytes.Reader }

func (f brokenFile) Read(p []byte) (int, error) {
	if f.Len() == 0 {
		return 0, io.ErrClosedPipe
	}
	return f.Reader.Read(p)
}

func TestFailureToReadIsNoRefusal(t *testing.T) {
	t.Parallel()
	file := sample(t, "progressive.jpg")
	for _, n := range []int{0, 100, len(file) - 40} {
		if _, _, err := resize(brokenFile{bytes.NewReader(file[:n])}, Box{Width: 8}); !errors.Is(err, io.ErrClosedPipe) {
			t.Error(n, err)
		}
	}
}

func FuzzExif(f *testing.F) {
	f.Add(withExif([]byte("  "), binary.LittleEndian, 6)[6:])
	f.Fuzz(func(t *testing.T, data []byte) {
		if n := exifOrientation(data); n < 0 || n > 8 {
			t.Error(n)
		}
	})
}

func FuzzResize(f *testing.F) {
	for _, name := range []string{"cmyk.jpg", "turned.png", "turned.webp", "transparent-lossy.webp", "animated.gif"} {
		f.Add(sample(f, name), uint8(9), uint8(7))
	}
	f.Add(withExif(sample(f, "progressive.jpg"), binary.BigEndian, 7), uint8(0), uint8(200))
	f.Fuzz(func(t *testing.T, data []byte, width, height uint8) {
		box := Box{int(width) + 1, int(height) + 1, width%2 == 0}
		s, err := Open(bytes.NewReader(data))
		if err == nil && s.Memory(box) < 4<<20 {
			_, _, err = s.Resize(box)
		}
		if err != nil && !errors.As(err, new(*Refusal)) {
			t.Error(err)
		}
	})
}
