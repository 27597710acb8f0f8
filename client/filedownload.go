package client

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"net/http"
	"strconv"
	"strings"
)

// DownloadOptions changes how a file is downloaded.
type DownloadOptions struct {
	// Offset and Length select a range. A Length of zero means the rest.
	Offset, Length int64
	// IfSHA256, unless empty, fails with ErrFileChanged if the file has another hash.
	IfSHA256 string
	// Progress gets the bytes of the range that have been read, and its length. It may be nil.
	Progress func(done, total int64)
}

// FileReader streams one version of a file, and resumes after a broken connection. After a whole file, it returns ErrFileDamaged
// in place of io.EOF if the hash differs. It belongs to one goroutine and must be closed.
type FileReader struct {
	// Size, Type and SHA256 are those of the whole file.
	Size         int64
	Type, SHA256 string

	ctx         context.Context
	file        File
	options     DownloadOptions
	body        io.ReadCloser
	done, total int64
	hash        hash.Hash // nil for a part of the file
	err         error
}

// Open begins a download. ctx applies until the reader is closed.
func (f File) Open(ctx context.Context, o DownloadOptions) (*FileReader, error) {
	if o.Offset < 0 || o.Length < 0 || o.Offset+o.Length < 0 {
		return nil, fmt.Errorf("the range of %d bytes from %d: want zero or more for both", o.Length, o.Offset)
	}
	r := &FileReader{ctx: ctx, file: f, options: o, SHA256: o.IfSHA256}
	if err := r.connect(); err != nil {
		return nil, err
	}
	if r.total == r.Size {
		r.hash = sha256.New()
	}
	return r, nil
}

// connect requests the bytes that have not been read.
func (r *FileReader) connect() error {
	k := &call{method: http.MethodGet, path: r.file.path(), repeat: repeatSafe, header: http.Header{"Accept-Encoding": {"identity"}}}
	from, to := r.options.Offset+r.done, ""
	if r.options.Length > 0 {
		to = strconv.FormatInt(r.options.Offset+r.options.Length-1, 10)
	}
	if from > 0 || to != "" {
		k.header.Set("Range", fmt.Sprintf("bytes=%d-%s", from, to))
	}
	if r.SHA256 != "" { // a shorter replacement then shows by its ETag, not as a bad range
		k.header.Set("If-Range", `"`+r.SHA256+`"`)
	}
	response, err := r.file.client.stream(r.ctx, k)
	if err != nil {
		return err
	}
	if err := r.accept(response, from); err != nil {
		_ = response.Body.Close()
		return err
	}
	r.body = response.Body
	return nil
}

func (r *FileReader) accept(response *http.Response, from int64) (err error) {
	sum := strings.Trim(strings.TrimPrefix(response.Header.Get("ETag"), "W/"), `"`)
	if r.SHA256 != "" && sum != r.SHA256 {
		return ErrFileChanged
	}
	first, size := int64(0), response.ContentLength
	if response.StatusCode == http.StatusPartialContent {
		_, err = fmt.Sscanf(response.Header.Get("Content-Range"), "bytes %d-%d/%d", &first, new(int64), &size)
	} else if size < 0 { // a proxy has dropped the length
		info, err := r.file.Info(r.ctx)
		if err != nil {
			return err
		}
		if size = info.Size; info.SHA256 != sum {
			return ErrFileChanged
		}
	}
	if err != nil || first != from || size < from || sum == "" {
		return fmt.Errorf("the reply is not the file from byte %d: let proxies pass the headers Range and ETag", from)
	}
	r.Size, r.Type, r.SHA256, r.total = size, response.Header.Get("Content-Type"), sum, size-r.options.Offset
	if r.options.Length > 0 {
		r.total = min(r.total, r.options.Length)
	}
	return nil
}

// Read implements io.Reader.
func (r *FileReader) Read(p []byte) (int, error) {
	for try := 0; r.err == nil; try++ {
		if r.done == r.total {
			if r.err = io.EOF; r.hash != nil && hex.EncodeToString(r.hash.Sum(nil)) != r.SHA256 {
				r.err = ErrFileDamaged
			}
			break
		}
		n, err := r.body.Read(p[:min(int64(len(p)), r.total-r.done)])
		if n == 0 && err != nil {
			r.err = r.resume(try, err)
			continue
		}
		if r.done += int64(n); r.hash != nil {
			r.hash.Write(p[:n])
		}
		if r.options.Progress != nil {
			r.options.Progress(r.done, r.total)
		}
		return n, nil
	}
	return 0, r.err
}

// resume connects again, unless too many attempts in a row have brought nothing.
func (r *FileReader) resume(try int, cause error) error {
	c := r.file.client
	if _ = r.body.Close(); try >= c.cfg.Retries {
		return documented(transportError(r.ctx, c.URL(), cause))
	}
	if err := c.pause(r.ctx, c.backoff(try)); err != nil {
		return err
	}
	return r.connect()
}

// Close implements io.Closer.
func (r *FileReader) Close() error {
	r.err = fs.ErrClosed
	return r.body.Close()
}
