package progress

import (
	"fmt"
	"io"
	"time"

	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"
)

// Bytes shows the progress of work on files whose total size becomes known after the start. It is not safe for concurrent use.
type Bytes struct {
	out                io.Writer
	verb               string
	start, lastPrinted time.Time
	screen             *mpb.Progress
	bar                *mpb.Bar
}

// OfBytes starts a progress display: a bar on a terminal, otherwise periodic lines that begin with verb, such as "verified".
func OfBytes(out io.Writer, verb string) *Bytes {
	now := time.Now()
	return &Bytes{out: out, verb: verb, start: now, lastPrinted: now}
}

// Set shows how much is done.
func (b *Bytes) Set(done, total int64) {
	if done == 0 || total == 0 {
		return
	}
	if b.screen == nil && IsTerminal(b.out) {
		b.screen = mpb.New(mpb.WithOutput(b.out), mpb.WithWidth(48))
		b.bar = b.screen.AddBar(total, mpb.PrependDecorators(decor.Percentage(decor.WCSyncSpace)),
			mpb.AppendDecorators(decor.AverageSpeed(decor.SizeB1024(0), "% .0f"), decor.OnComplete(decor.AverageETA(decor.ET_STYLE_GO, decor.WC{W: 8}), "")))
	}
	if b.bar != nil {
		b.bar.SetCurrent(done)
	} else if time.Since(b.lastPrinted) >= ReportEvery {
		b.lastPrinted = time.Now()
		took, fraction := time.Since(b.start), float64(done)/float64(total)
		remaining := time.Duration(float64(took) * (1 - fraction) / fraction).Round(time.Second)
		fmt.Fprintf(b.out, "%s %.0f %%, %.0f MiB/s, %s left\n", b.verb, fraction*100, float64(done>>20)/took.Seconds(), remaining)
	}
}

// Close ends the bar.
func (b *Bytes) Close() {
	if b.bar != nil {
		b.bar.Abort(false)
		b.screen.Wait()
	}
}
