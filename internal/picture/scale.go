package picture

import (
	"image"
	"math"

	"golang.org/x/image/draw"
)

// Box limits the edges of the upright image. An edge of zero is limited only by maxResultEdge.
type Box struct {
	Width, Height int
	Cover         bool // crop the middle to the proportions of the box, which needs both edges
}

const (
	maxResultEdge = 4096
	maxShrink     = 16
	// stripLines is how many lines are resampled at once. The library's scaler takes 32 bytes for each pixel of its intermediate image.
	stripLines = 16
)

// plan says which part of the stored image becomes how large. Neither is turned upright yet.
type plan struct {
	crop   image.Rectangle
	size   image.Point
	shrink int // the edge of the blocks of pixels that are averaged first, which is many times faster than the filter
}

func (s *Source) plan(box Box) plan {
	if swapsAxes(s.orientation) {
		box.Width, box.Height = box.Height, box.Width
	}
	limit := func(edge int) float64 {
		if edge == 0 {
			return maxResultEdge
		}
		return float64(edge)
	}
	round := func(x float64) int { return max(int(math.Round(x)), 1) }
	w, h, boxW, boxH := float64(s.config.Width), float64(s.config.Height), limit(box.Width), limit(box.Height)
	if box.Cover {
		w, h = min(w, h*boxW/boxH), min(h, w*boxH/boxW)
	}
	factor := min(1, boxW/w, boxH/h)
	corner := image.Pt((s.config.Width-round(w))/2, (s.config.Height-round(h))/2)
	return plan{
		crop:   image.Rect(0, 0, round(w), round(h)).Add(corner),
		size:   image.Pt(round(w*factor), round(h*factor)),
		shrink: min(max(int(1/factor/1.5), 1), maxShrink), // the filter gets the last factor of 1.5 or more, to keep edges sharp
	}
}

func (p plan) shrunk() image.Point {
	return p.crop.Size().Add(image.Pt(p.shrink-1, p.shrink-1)).Div(p.shrink)
}

// memory estimates the buffers of scale, of orient and of the encoder.
func (p plan) memory() int64 {
	strips := stripLines * (4*p.crop.Dx()*(p.shrink+1) + 64*(p.size.X+p.shrunk().Y))
	return int64(strips + 4*p.size.X*p.shrunk().Y + 16*p.size.X*p.size.Y)
}

// scale resamples the rows and then the columns, in strips.
func (p plan) scale(original image.Image) *image.RGBA {
	shrunk := p.shrunk()
	narrow := image.NewRGBA(image.Rect(0, 0, p.size.X, shrunk.Y))
	strip := image.NewRGBA(image.Rect(0, 0, p.crop.Dx(), stripLines*p.shrink))
	averaged := image.NewRGBA(image.Rect(0, 0, shrunk.X, stripLines))
	rows := draw.CatmullRom.NewScaler(p.size.X, stripLines, shrunk.X, stripLines)
	for y := 0; y < shrunk.Y; y += stripLines {
		clear(strip.Pix) // the first frame of a GIF may cover only a part
		draw.Draw(strip, strip.Rect, original, p.crop.Min.Add(image.Pt(0, y*p.shrink)), draw.Src)
		average(averaged, strip, min(p.crop.Dy()-y*p.shrink, strip.Rect.Dy()), p.shrink)
		rows.Scale(narrow, image.Rect(0, y, p.size.X, y+stripLines), averaged, averaged.Rect, draw.Src, nil)
	}
	result := image.NewRGBA(image.Rectangle{Max: p.size})
	columns := draw.CatmullRom.NewScaler(stripLines, p.size.Y, stripLines, shrunk.Y)
	band := image.NewRGBA(image.Rect(0, 0, stripLines, shrunk.Y))
	for x := 0; x < p.size.X; x += stripLines {
		draw.Draw(band, band.Rect, narrow, image.Pt(x, 0), draw.Src)
		columns.Scale(result, image.Rect(x, 0, x+stripLines, p.size.Y), band, band.Rect, draw.Src, nil)
	}
	return result
}

// average sets each pixel of to to the mean of a square block in the first lines of from. Blocks at the edges may be smaller.
func average(to, from *image.RGBA, lines, block int) {
	if block == 1 {
		copy(to.Pix, from.Pix)
		return
	}
	for top := 0; top < lines; top += block {
		bottom, out := min(top+block, lines), to.Pix[top/block*to.Stride:]
		for left := 0; left < from.Stride; left, out = left+4*block, out[4:] {
			right := min(left+4*block, from.Stride)
			var r, g, b, a uint32
			for y := top; y < bottom; y++ {
				for p := from.Pix[y*from.Stride+left : y*from.Stride+right]; len(p) >= 4; p = p[4:] {
					r, g, b, a = r+uint32(p[0]), g+uint32(p[1]), b+uint32(p[2]), a+uint32(p[3])
				}
			}
			n := uint32((bottom - top) * (right - left) / 4)
			out[0], out[1], out[2], out[3] = byte((r+n/2)/n), byte((g+n/2)/n), byte((b+n/2)/n), byte((a+n/2)/n)
		}
	}
}

func swapsAxes(orientation int) bool { return orientation >= 5 }

// orient turns and mirrors an image as its EXIF orientation says.
func orient(stored *image.RGBA, orientation int) *image.RGBA {
	if orientation <= 1 {
		return stored
	}
	w, h := stored.Rect.Dx(), stored.Rect.Dy()
	upright := image.NewRGBA(stored.Rect)
	if swapsAxes(orientation) {
		upright.Rect, upright.Stride = image.Rect(0, 0, h, w), 4*h
	}
	reversesX := orientation == 2 || orientation == 3 || orientation == 7 || orientation == 8
	reversesY := orientation == 3 || orientation == 4 || orientation == 6 || orientation == 7
	for y := range h {
		for x := range w {
			toX, toY := x, y
			if reversesX {
				toX = w - 1 - x
			}
			if reversesY {
				toY = h - 1 - y
			}
			if swapsAxes(orientation) {
				toX, toY = toY, toX
			}
			upright.SetRGBA(toX, toY, stored.RGBAAt(x, y))
		}
	}
	return upright
}
