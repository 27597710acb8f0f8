// Package picture makes smaller copies of JPEG, PNG, GIF and WebP images. A copy is upright, and has none of the original's metadata.
package picture

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"image"
	"image/color"
	"image/gif"
	"image/jpeg"
	"image/png"
	"io"
	"strings"

	"golang.org/x/image/webp"
)

const (
	maxPixels   = 70_000_000 // the photos of a 64-megapixel camera have a little more than that name says
	maxEdge     = 32_768
	jpegQuality = 85
	// maxScans bounds the time of decoding: a scan of a progressive JPEG visits every pixel, and can take a few bytes. Encoders write up to 20.
	maxScans = 64
)

// The causes of a Refusal.
var (
	ErrNoImage    = errors.New("the file is no image")
	ErrUnreadable = errors.New("the image cannot be decoded")
	ErrTooLarge   = errors.New("the image is too large")
)

// Refusal is an error that lies in the bytes of a file, so that another attempt would have it too.
type Refusal struct {
	Cause   error
	Message string
}

func (r *Refusal) Error() string { return r.Message }

func refuse(cause error, format string, args ...any) error {
	return &Refusal{cause, fmt.Sprintf(format, args...)}
}

type format struct {
	name   string
	config func(io.Reader) (image.Config, error)
	decode func(io.Reader) (image.Image, error)
	scan   func(io.ReadSeeker) metadata
}

// detect tells the format by the first bytes, because the media type of an upload is often wrong.
func detect(head string) (format, error) {
	at := func(offset int, signatures ...string) bool {
		for _, s := range signatures {
			if len(head) >= offset && strings.HasPrefix(head[offset:], s) {
				return true
			}
		}
		return false
	}
	var other string
	switch {
	case at(0, "\xff\xd8\xff"):
		return format{"JPEG", jpeg.DecodeConfig, jpeg.Decode, scanJPEG}, nil
	case at(0, "\x89PNG\r\n\x1a\n"):
		return format{"PNG", png.DecodeConfig, png.Decode, scanPNG}, nil
	case at(0, "GIF87a", "GIF89a"):
		return format{"GIF", gif.DecodeConfig, gif.Decode, func(io.ReadSeeker) metadata { return metadata{} }}, nil
	case at(0, "RIFF") && at(8, "WEBP"):
		return format{"WebP", webp.DecodeConfig, webp.Decode, scanWebP}, nil
	case at(4, "ftypavif", "ftypavis"):
		other = "AVIF"
	case at(4, "ftyphei", "ftyphev", "ftypmif1", "ftypmsf1"):
		other = "HEIC"
	case at(0, "II*\x00", "MM\x00*"):
		other = "TIFF or a camera's raw format"
	case at(0, "\xff\x0a") || at(4, "JXL "):
		other = "JPEG XL"
	case at(0, "BM") && at(6, "\x00\x00\x00\x00"):
		other = "BMP"
	case strings.Contains(head, "<svg"):
		return format{}, refuse(ErrNoImage, "the file is SVG, but sizes are made of JPEG, PNG, GIF and WebP")
	default:
		return format{}, refuse(ErrNoImage, "the file is not a JPEG, PNG, GIF or WebP image")
	}
	return format{}, refuse(ErrUnreadable, "the image is %s, but sizes are made of JPEG, PNG, GIF and WebP", other)
}

// Source is an image whose header has been read, and is within the limits.
type Source struct {
	file   *watchedFile
	format format
	config image.Config
	metadata
}

// Open reads the header of an image. It decodes no pixels.
func Open(file io.ReadSeeker) (_ *Source, err error) {
	s := &Source{file: &watchedFile{ReadSeeker: file}}
	head := make([]byte, 512)
	n, _ := io.ReadFull(s.file, head) // watchedFile keeps a failure, and a short file is none
	if s.format, err = detect(string(head[:n])); err != nil {
		return nil, cmp.Or(s.file.failure, err)
	}
	s.file.seek(0)
	if s.metadata = s.format.scan(s.file); s.animated {
		return nil, refuse(ErrUnreadable, "the image is an animated WebP, but sizes are made only of still ones")
	}
	s.file.seek(0)
	if s.config, err = s.format.config(bufio.NewReader(s.file)); err != nil || s.file.failure != nil {
		return nil, s.explain(err)
	}
	switch w, h := s.config.Width, s.config.Height; {
	case min(w, h) < 1:
		return nil, refuse(ErrUnreadable, "the %s image has no pixels", s.format.name)
	case max(w, h) > maxEdge || w*h > maxPixels:
		return nil, refuse(ErrTooLarge, "the image has %d by %d pixels, but sizes are made of at most %d megapixels and %d pixels on a side", w, h, maxPixels/1_000_000, maxEdge)
	}
	return s, nil
}

// explain turns the error of a decoder into a Refusal, unless the file could not be read.
func (s *Source) explain(err error) error {
	switch {
	case s.file.failure != nil:
		return s.file.failure
	case errors.As(err, new(*Refusal)):
		return err
	case errors.As(err, new(jpeg.UnsupportedError)), errors.As(err, new(png.UnsupportedError)):
		return refuse(ErrUnreadable, "the image is a kind of %s that cannot be decoded (%v)", s.format.name, err)
	}
	return refuse(ErrUnreadable, "the %s image is truncated or damaged (%v)", s.format.name, err)
}

// Memory estimates from above how many bytes Resize allocates.
func (s *Source) Memory(box Box) int64 {
	var perPixel float64
	switch model := s.config.ColorModel; s.format.name {
	case "JPEG":
		perPixel = 3
		if model == color.GrayModel {
			perPixel = 1
		} else if model != color.YCbCrModel { // CMYK and RGB are decoded into planes, and then converted
			perPixel = 8
		}
		perPixel += 4 * s.coefficients
	case "PNG":
		perPixel = 4
		if model == color.RGBA64Model || model == color.NRGBA64Model || model == color.Gray16Model {
			perPixel = 8
		}
		if s.interlaced { // each pass is an image of its own
			perPixel *= 2
		}
	case "GIF":
		perPixel = 2
	default:
		perPixel = 10
	}
	const padding = 32 // JPEG stores whole blocks
	return int64(perPixel*float64((s.config.Width+padding)*(s.config.Height+padding))) + s.plan(box).memory()
}

// Resize returns the image within a box: as JPEG, or as PNG if it has transparent pixels. Of an animation it takes the first frame.
func (s *Source) Resize(box Box) (data []byte, mediaType string, err error) {
	original, err := s.decode()
	if err != nil {
		return nil, "", s.explain(err)
	}
	small := orient(s.plan(box).scale(original), s.orientation)
	var out bytes.Buffer
	if small.Opaque() {
		mediaType, err = "image/jpeg", jpeg.Encode(&out, small, &jpeg.Options{Quality: jpegQuality})
	} else {
		mediaType, err = "image/png", png.Encode(&out, small)
	}
	return bytes.Clone(out.Bytes()), mediaType, err // without the spare capacity, because the result is kept
}

func (s *Source) decode() (_ image.Image, err error) {
	defer func() {
		if p := recover(); p != nil { // anybody may have written the bytes
			err = fmt.Errorf("the decoder failed: %v", p)
		}
	}()
	s.file.seek(0)
	var r io.Reader = s.file
	if s.format.name == "JPEG" {
		r = io.MultiReader(io.LimitReader(r, s.headerBytes), &scanLimiter{r: r})
	}
	return s.format.decode(bufio.NewReader(r))
}

// watchedFile keeps the first failure to read, which decoders would report as damage.
type watchedFile struct {
	io.ReadSeeker
	failure error
}

func (f *watchedFile) Read(p []byte) (int, error) {
	n, err := f.ReadSeeker.Read(p)
	if !errors.Is(err, io.EOF) {
		f.failure = cmp.Or(f.failure, err)
	}
	return n, err
}

func (f *watchedFile) seek(offset int64) {
	_, err := f.Seek(offset, io.SeekStart)
	f.failure = cmp.Or(f.failure, err)
}

// scanLimiter reads the compressed data of a JPEG, in which the marker of a scan cannot occur by chance.
type scanLimiter struct {
	r     io.Reader
	last  byte
	scans int
}

func (l *scanLimiter) Read(p []byte) (int, error) {
	n, err := l.r.Read(p)
	for i, b := range p[:n] {
		if l.last == 0xff && b == markerScan {
			l.scans++
		}
		if l.last = b; l.scans > maxScans {
			return i, refuse(ErrTooLarge, "the JPEG image has more than %d scans", maxScans)
		}
	}
	return n, err
}
