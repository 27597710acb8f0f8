package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"time"
	"unicode/utf8"

	"github.com/selvedge-db/selvedge/internal/textinput"
)

const (
	maxBatchLines  = 1000                   // lines that are published in one transaction
	batchLinger    = 200 * time.Millisecond // how long the first line of a batch waits for more
	signalDelay    = 100 * time.Millisecond // how long an unterminated last line waits for an interrupt
	interruptGrace = 5 * time.Second        // how long publishing may continue after an interrupt
)

// forEachLineBatch passes the non-empty lines of an input to handle, in batches. When ctx ends, it handles the complete lines
// that it has read and returns errInterrupted.
func forEachLineBatch(ctx context.Context, from io.Reader, handle func(context.Context, []string) error) error {
	graceCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(interruptGrace, cancel) })()
	b := &lineBatcher{input: from, interrupt: ctx.Done(), handle: func(lines []string) error { return handle(graceCtx, lines) }}
	err := b.scan()
	if err != nil && !errors.Is(err, errInterrupted) {
		return err
	}
	if flushErr := b.flush(); flushErr != nil {
		return flushErr
	}
	if ctx.Err() != nil {
		return errInterrupted
	}
	return err
}

// lineBatcher collects lines, and passes them to handle when the batch is full or batchLinger has passed.
type lineBatcher struct {
	input      io.Reader
	interrupt  <-chan struct{}
	handle     func([]string) error
	batch      []string
	flushTimer <-chan time.Time // nil while the batch is empty
}

func (b *lineBatcher) flush() error {
	batch := b.batch
	b.batch, b.flushTimer = nil, nil
	return b.handle(batch)
}

// scan reads until the input ends or fails. The caller flushes the last batch.
func (b *lineBatcher) scan() error {
	buffered := bufio.NewReaderSize(b, 64<<10)
	first, err := buffered.Peek(1)
	if errors.Is(err, io.EOF) {
		return nil
	} else if err != nil {
		return err
	}
	var text io.Reader = buffered
	if first[0] >= utf8.RuneSelf { // the check for a byte order mark waits for three bytes, which would delay a shorter line
		text = textinput.NewReader(buffered)
	}
	lines := bufio.NewScanner(text)
	lines.Buffer(nil, 4<<20)
	lines.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		ended := atEOF && lines.Err() == nil // a line that an error cut short is not a message
		if ended && len(data) > 0 && bytes.IndexByte(data, '\n') < 0 {
			select { // Ctrl-C also kills the writer of a pipe, and the end of the input may arrive before the signal
			case <-b.interrupt:
				return 0, nil, errInterrupted
			case <-time.After(signalDelay):
			}
		}
		return bufio.ScanLines(data, ended)
	})
	for lines.Scan() {
		if len(lines.Bytes()) == 0 {
			continue
		}
		if b.flushTimer == nil {
			b.flushTimer = time.After(batchLinger)
		}
		if b.batch = append(b.batch, lines.Text()); len(b.batch) == maxBatchLines {
			if err := b.flush(); err != nil {
				return err
			}
		}
	}
	if errors.Is(lines.Err(), bufio.ErrTooLong) {
		return fmt.Errorf("standard input: %w", lines.Err())
	}
	return lines.Err()
}

// Read waits for input. If the batch becomes due during the wait, Read flushes it.
//
// An interrupt or a failed flush must end the wait, but a read of standard input cannot be cancelled. So a goroutine does the
// reading. It has its own buffer, because it may outlive the call.
func (b *lineBatcher) Read(p []byte) (int, error) {
	select {
	case <-b.interrupt:
		return 0, errInterrupted
	default:
	}
	data, done := make([]byte, len(p)), make(chan error, 1)
	go func() {
		n, err := b.input.Read(data)
		if data = data[:n]; err != nil && !errors.Is(err, io.EOF) {
			err = fmt.Errorf("standard input: %w", err)
		}
		done <- err
	}()
	for {
		select {
		case err := <-done:
			return copy(p, data), err
		case <-b.interrupt:
			if len(done) == 0 { // a finished read is delivered first
				return 0, errInterrupted
			}
		case <-b.flushTimer:
			if err := b.flush(); err != nil {
				return 0, err
			}
		}
	}
}
