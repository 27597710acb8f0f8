package client

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
)

// pieceBytes is a multiple of the server's chunks, so that the server keeps all of a piece.
const pieceBytes = 3 << 20

// UploadOptions changes how a file is uploaded.
type UploadOptions struct {
	// Type is the media type; empty means application/octet-stream.
	Type string
	// Size, unless zero, lets the server refuse a file that is too large at its first piece. Another size fails the upload.
	Size int64
	// SHA256, unless empty, fails the upload of other bytes with ErrFileDamaged before they become a file.
	SHA256 string
	// IfSHA256 writes only if the present file has this hash, and IfAbsent only if there is none.
	IfSHA256 string
	IfAbsent bool
	// Unattached only stores the bytes. The file shows when its descriptor is written to the document.
	Unattached bool
	// Progress gets the number of bytes that the server has stored. It may be nil.
	Progress func(done int64)
}

var errUploadLost = errors.New("the location lacks the earlier pieces of the upload: upload the file again")

// Put creates or replaces the file. It holds one piece of 3 MiB in memory, and repeats that after a failure. If the client has to
// change its location, a content that is an io.Seeker is sent again from where it began, and any other fails.
func (f File) Put(ctx context.Context, content io.Reader, o UploadOptions) (FileInfo, error) {
	for try := 0; ; try++ {
		u := &upload{File: f, UploadOptions: o, id: f.client.newKey()}
		info, err := u.run(ctx, content)
		seeker, seeks := content.(io.Seeker)
		if !errors.Is(err, errUploadLost) || !seeks || try >= f.client.cfg.Retries {
			return info, err
		}
		if _, seekErr := seeker.Seek(-u.read, io.SeekCurrent); seekErr != nil {
			return info, err
		}
	}
}

// upload is one pass over the content.
type upload struct {
	File
	UploadOptions
	id         string
	read, sent int64
}

type pieceReply struct {
	FileInfo
	Offset int64 `json:"offset"`
}

func (u *upload) run(ctx context.Context, content io.Reader) (FileInfo, error) {
	hash := sha256.New()
	var ahead []byte // the byte after a piece, which shows that it is not the last
	for {
		// Each piece has its own buffer, because the transport may still read that of a failed attempt.
		buffer := bytes.NewBuffer(append(make([]byte, 0, min(max(u.Size, u.sent), pieceBytes)+2*bytes.MinRead), ahead...))
		n, err := buffer.ReadFrom(io.TeeReader(io.LimitReader(content, int64(pieceBytes+1-len(ahead))), hash))
		u.read += n
		last, sum := buffer.Len() <= pieceBytes, hex.EncodeToString(hash.Sum(nil))
		wrongSize := u.Size != 0 && (u.read > u.Size || last && u.read < u.Size)
		switch {
		case err != nil:
			return FileInfo{}, err
		case u.SHA256 != "" && (wrongSize || last && sum != u.SHA256):
			return FileInfo{}, ErrFileDamaged
		case wrongSize:
			return FileInfo{}, fmt.Errorf("the content does not have the announced size of %d bytes", u.Size)
		}
		info, err := u.sendPiece(ctx, buffer.Next(pieceBytes), last)
		if err != nil {
			return FileInfo{}, err
		}
		if u.Progress != nil {
			u.Progress(u.sent)
		}
		if last && info.SHA256 != sum {
			return info, fmt.Errorf("the server has stored other bytes than were sent, so upload them again: %w", ErrFileDamaged)
		}
		if ahead = buffer.Bytes(); last {
			return info, nil
		}
	}
}

// sendPiece always sends the whole piece, because the server skips what it has.
func (u *upload) sendPiece(ctx context.Context, piece []byte, last bool) (FileInfo, error) {
	c, end := u.client, u.sent+int64(len(piece))
	for try := 0; ; try++ {
		var reply pieceReply
		err := c.do(ctx, u.callFor(piece, last), &reply)
		switch refusal, refused := errors.AsType[*Error](err); {
		case err == nil && (reply.ID != "" || !last && reply.Offset >= end):
			u.sent = end
			return reply.FileInfo, nil
		case refused && refusal.Code == "upload-offset":
			return FileInfo{}, errUploadLost
		case err != nil && (!refused || refusal.Code != "write-conflict"): // a broken attempt may still be writing
			return FileInfo{}, err
		case try >= c.cfg.Retries:
			return FileInfo{}, cmp.Or(err, fmt.Errorf("the server has kept only %d of %d bytes", reply.Offset, end))
		}
		if err := c.pause(ctx, c.backoff(try)); err != nil {
			return FileInfo{}, err
		}
	}
}

func (u *upload) callFor(piece []byte, last bool) *call {
	// Only the last piece changes what readers see, so the others may go to any location.
	k := &call{method: http.MethodPut, path: u.path(), body: piece, query: url.Values{}, repeat: repeatRead, long: true,
		header: http.Header{"Content-Type": {cmp.Or(u.Type, "application/octet-stream")}}}
	total := "*"
	if last || u.Size > 0 {
		total = strconv.FormatInt(max(u.Size, u.read), 10)
	}
	if len(piece) > 0 { // no range is empty
		k.query.Set("upload", u.id)
		k.header.Set("Content-Range", fmt.Sprintf("bytes %d-%d/%s", u.sent, u.sent+int64(len(piece))-1, total))
	}
	if u.Unattached {
		k.query.Set("attach", "false")
	} else if last {
		k.repeat = repeatKeyed
	}
	if u.IfSHA256 != "" {
		k.ifMatch = `"` + u.IfSHA256 + `"`
	}
	if u.IfAbsent {
		k.header.Set("If-None-Match", "*")
	}
	return k
}
