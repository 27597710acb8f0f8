package sandbox

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/compute/quickjs"
)

type kind byte

// The kinds of frames. In a call, key identifies the code, name is its module name, export is the entry point, and event is the input.
const (
	kindCall      kind = iota + 1 // to the child: key, name, export, shared key, event
	kindHostReply                 // to the child: the reply to kindHostCall
	kindCancel                    // to the child: the caller is gone
	kindHostCall                  // from the child: a host call with its method and arguments
	kindKeepalive                 // from the child: the function is running and can be interrupted
	kindDone                      // from the child: see encodeDone
	kindCompile                   // to the child: an empty key, name, an empty export and shared key, TypeScript; the value of kindDone is a compilation
	kindModule                    // like kindCall, for a WebAssembly module
)

// The first frame of a call has the options of its function in the high bits of its kind.
const (
	flagStrict kind = 1 << 6
	flagAction kind = 1 << 7
)

func (k kind) with(options quickjs.Options) kind {
	if options.Strict {
		k |= flagStrict
	}
	if options.Action {
		k |= flagAction
	}
	return k
}

// noCall is the call number of the child's first frame, which signals readiness.
const noCall = 0

// frame is a message between the parent and the child process. The package comment has its layout.
type frame struct {
	call    uint32
	kind    kind
	options quickjs.Options
	content []byte
}

const (
	frameHeaderBytes = 9
	maxFrameBytes    = 64 << 20
)

// frameWriter writes each frame in a single write.
type frameWriter struct {
	mu     sync.Mutex
	to     io.Writer
	buffer []byte
}

// send writes a frame that holds the length-prefixed texts and then rest.
func (w *frameWriter) send(call uint32, k kind, rest []byte, texts ...string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	b := append(binary.LittleEndian.AppendUint32(append(w.buffer[:0], 0, 0, 0, 0), call), byte(k))
	for _, t := range texts {
		b = append(binary.LittleEndian.AppendUint32(b, uint32(len(t))), t...)
	}
	b = append(b, rest...)
	binary.LittleEndian.PutUint32(b, uint32(len(b)-4))
	if w.buffer = b; cap(b) > 1<<20 {
		w.buffer = nil
	}
	if _, err := w.to.Write(b); err != nil {
		return fmt.Errorf("sandbox process: %w", err)
	}
	return nil
}

// readFrame reads a frame.
func readFrame(from io.Reader) (frame, error) {
	var head [frameHeaderBytes]byte
	if _, err := io.ReadFull(from, head[:]); err != nil {
		return frame{}, err
	}
	size := binary.LittleEndian.Uint32(head[:])
	if size < frameHeaderBytes-4 || size > maxFrameBytes {
		return frame{}, fmt.Errorf("invalid frame size: %d bytes", size)
	}
	f := frame{call: binary.LittleEndian.Uint32(head[4:]), kind: kind(head[8]), content: make([]byte, size-(frameHeaderBytes-4))}
	f.options = quickjs.Options{Strict: f.kind&flagStrict != 0, Action: f.kind&flagAction != 0}
	f.kind &^= flagStrict | flagAction
	_, err := io.ReadFull(from, f.content)
	return f, err
}

var errShortFrame = errors.New("truncated frame")

// cutText splits a length-prefixed text off the content.
func cutText(content []byte) (text string, rest []byte, err error) {
	if len(content) < 4 {
		return "", nil, errShortFrame
	}
	n := binary.LittleEndian.Uint32(content)
	if content = content[4:]; uint64(n) > uint64(len(content)) {
		return "", nil, errShortFrame
	}
	return string(content[:n]), content[n:], nil
}

// diagnostics holds the logs and the error of a call. Most calls have neither.
type diagnostics struct {
	Logs   []quickjs.Line `json:"logs,omitempty"`
	Error  *quickjs.Error `json:"error,omitempty"`
	Failed string         `json:"failed,omitempty"` // the text of any other error

	Repeatable bool `json:"repeatable,omitempty"`
}

// encodeDone returns the content of kindDone: the compute time, the diagnostics as JSON, and
// the value.
func encodeDone(r *quickjs.Result, err error) (rest []byte, texts []string) {
	diag := diagnostics{Logs: r.Logs, Repeatable: r.Repeatable}
	if err != nil && !errors.As(err, &diag.Error) {
		diag.Failed = err.Error()
	}
	diagJSON := ""
	if len(diag.Logs) > 0 || err != nil {
		text, _ := json.Marshal(&diag) // strings and numbers cannot fail
		diagJSON = string(text)
	}
	return r.Value, []string{string(binary.LittleEndian.AppendUint64(nil, uint64(r.Time))), diagJSON}
}

func decodeDone(content []byte) (r quickjs.Result, err error) {
	took, content, err := cutText(content)
	if err == nil && len(took) != 8 {
		err = errShortFrame
	}
	if err != nil {
		return r, err
	}
	r.Time = time.Duration(binary.LittleEndian.Uint64([]byte(took)))
	diagJSON, value, err := cutText(content)
	if err != nil || diagJSON == "" {
		r.Value = value
		return r, err
	}
	var diag diagnostics
	if err := json.Unmarshal([]byte(diagJSON), &diag); err != nil {
		return r, fmt.Errorf("sandbox process: %w", err)
	}
	r.Logs, r.Repeatable = diag.Logs, diag.Repeatable
	switch {
	case diag.Error != nil:
		return r, diag.Error
	case diag.Failed != "":
		return r, errors.New(diag.Failed)
	}
	r.Value = value
	return r, nil
}
