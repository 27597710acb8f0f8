package http

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"slices"
	"syscall"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/env/spool"
	"github.com/selvedge-db/selvedge/rowfile"
)

// maxInMemoryUploadBytes is the size up to which an uploaded file stays in memory.
const maxInMemoryUploadBytes = 4 << 20

// upload is a request body that its handler reads as a stream.
type upload struct {
	q      *request
	peeked []byte // received and not read yet
	err    error  // io.EOF, or why no more can be received
}

// streamsBody reports whether the handler reads the body as a stream. That is not the case if the body is already buffered
// (q.whole), or in a transaction, which would stay busy for the whole upload.
func (q *request) streamsBody() bool {
	return q.operation != nil && q.operation.ID == "importLines" && q.transaction() == "" && !q.whole
}

// bodyStream returns the body of the request as a stream.
func (q *request) bodyStream() *upload {
	switch {
	case q.upload != nil:
	case q.whole:
		q.upload = &upload{q: q, peeked: q.body, err: io.EOF}
	default:
		q.upload = &upload{q: q}
	}
	return q.upload
}

// receive reads from the connection. The tenant is not charged for the wait.
func (u *upload) receive(p []byte) (n int) {
	q := u.q
	control := http.NewResponseController(q.w)
	_ = control.SetReadDeadline(deadlineIn(q.server.clock, stallTimeout))
	api.WaitForClient(q.hr.Context(), &q.call, func() { n, u.err = q.hr.Body.Read(p) })
	q.call.Received(n)
	if u.err != nil && !errors.Is(u.err, io.EOF) {
		u.err = api.Fail(api.BadParameter, "the body ended early: %v", u.err)
		return n
	}
	_ = control.SetReadDeadline(time.Time{}) // the client is not at fault for the time between two reads
	return n
}

// peek returns the next bytes without consuming them. If at most size bytes are left, it returns them all and sets whole.
// Otherwise it returns more than size bytes.
func (u *upload) peek(size int64) (head []byte, whole bool, err error) {
	for u.err == nil && int64(len(u.peeked)) <= size {
		u.peeked = slices.Grow(u.peeked, 4<<10)
		u.peeked = u.peeked[:len(u.peeked)+u.receive(u.peeked[len(u.peeked):cap(u.peeked)])]
	}
	if u.err != nil && !errors.Is(u.err, io.EOF) {
		return nil, false, u.err
	}
	return u.peeked, int64(len(u.peeked)) <= size, nil
}

// Read implements io.Reader.
func (u *upload) Read(p []byte) (n int, err error) {
	if len(u.peeked) > 0 {
		n = copy(p, u.peeked)
		if u.peeked = u.peeked[n:]; len(u.peeked) == 0 {
			u.peeked = nil
		}
		return n, nil
	}
	if u.err == nil {
		n = u.receive(p)
	}
	return n, u.err
}

// discard receives the rest of a refused body, up to the limit of ordinary bodies. Many clients read the reply only after they have
// sent the whole body, and would otherwise see only a broken connection.
func (u *upload) discard() {
	u.peeked = nil
	_, _ = io.CopyN(io.Discard, u, u.q.server.service.Limits().BodyBytes)
}

// uploadedFile is a fully received body with random access. It also implements rowfile.Budget, which limits the resources for
// decoding it. It belongs to the goroutine of the request.
type uploadedFile struct {
	q     *request
	bytes io.ReaderAt
	size  int64
	spool *spool.File // nil for a file in memory
	lease *spool.Lease

	hasDeadline bool  // the caller has set a deadline
	hasSlot     bool  // it holds a slot of Server.decoders, which limits the files decoded at once
	isLarge     bool  // its slot allows more than smallDecoderBytes
	diskErr     error // why temporary files are forbidden; nil if they are allowed
	budgetErr   error // why a method of rowfile.Budget stopped the decoder
}

// store receives the whole body. The caller closes the file.
func (u *upload) store() (*uploadedFile, error) {
	q, limit := u.q, u.q.server.service.Limits().ImportBytes
	if q.hr.ContentLength > limit {
		return nil, spoolError(spool.ErrQuota, limit)
	}
	inMemory, noDisk := int64(maxInMemoryUploadBytes), q.server.regions.checkDiskAllowed(q)
	if noDisk != nil {
		inMemory = q.server.service.Limits().BodyBytes
	}
	head, whole, err := u.peek(min(inMemory, limit))
	if err != nil {
		return nil, err
	}
	if !whole && noDisk != nil {
		return nil, noDisk
	}
	f := &uploadedFile{q: q, bytes: bytes.NewReader(head), size: int64(len(head)), diskErr: noDisk, hasDeadline: q.header("Selvedge-Deadline") != ""}
	if f.lease, err = q.server.spools.Lease(q.call.Tenant, limit); err != nil {
		return nil, spoolError(err, limit)
	}
	if whole {
		return f, nil
	}
	if f.spool, err = spool.New(q.server.spools.Path); err == nil {
		f.bytes = f.spool
		f.size, err = io.CopyBuffer(f, u, make([]byte, 256<<10))
	}
	if err != nil {
		f.close()
		return nil, spoolError(err, limit)
	}
	return f, nil
}

// Write appends to the spool, within the tenant's quota.
func (f *uploadedFile) Write(p []byte) (int, error) {
	if err := f.lease.Grow(len(p)); err != nil {
		return 0, err
	}
	return f.spool.Write(p)
}

func spoolError(err error, limit int64) error {
	switch {
	case errors.Is(err, spool.ErrQuota):
		return api.Fail(api.BodyTooLarge, "a tenant's concurrent imports may total at most %d bytes (limits.import); "+
			"compress or split the file, or use selvedge import", limit)
	case errors.Is(err, spool.ErrNoSpace) || errors.Is(err, syscall.ENOSPC):
		return api.Fail(api.BodyTooLarge, "the location has too little free disk space to hold the file; compress or split it, or use selvedge import").
			WithTitle("not enough disk space")
	}
	return err
}

// ReadAt implements io.ReaderAt.
func (f *uploadedFile) ReadAt(p []byte, offset int64) (int, error) {
	if err := f.Check(); err != nil {
		return 0, err
	}
	return f.bytes.ReadAt(p, offset)
}

// Check implements rowfile.Budget, and yields the processor to other requests. It ignores the default deadline, because a large
// file is read completely before its first row. A deadline that the caller has set does apply.
func (f *uploadedFile) Check() error {
	q, ctx := f.q, f.q.hr.Context()
	if f.hasDeadline {
		ctx = q.ctx
	}
	if err := ctx.Err(); err != nil {
		return f.recordRefusal(api.AsError(err))
	}
	api.GiveWay(ctx, &q.call)
	return nil
}

// ReserveDecoder implements rowfile.Budget. One slot serves the whole file.
func (f *uploadedFile) ReserveDecoder() (err error) {
	q := f.q
	if f.hasSlot {
		return nil
	}
	api.WaitForClient(q.ctx, &q.call, func() { err = q.server.decoders.acquire(q.ctx, q.call.Tenant) })
	if f.hasSlot = err == nil; !f.hasSlot {
		return f.recordRefusal(api.Fail(api.Overloaded, "a location reads %d files in zstd, zip, xlsx or Parquet at a time, %d for one tenant, and none has ended "+
			"within the deadline; nothing was written: repeat the request later, or use selvedge import", maxDecodersPerLocation, maxDecodersPerTenant))
	}
	return nil
}

// ReserveMemory implements rowfile.Budget.
func (f *uploadedFile) ReserveMemory(total int64) (err error) {
	q := f.q
	if f.isLarge || total <= smallDecoderBytes {
		return nil
	}
	api.WaitForClient(q.ctx, &q.call, func() { err = q.server.decoders.acquireLarge(q.ctx) })
	if f.isLarge = err == nil; !f.isLarge {
		return f.recordRefusal(api.Fail(api.Overloaded, "a location reads one Parquet file at a time that needs more than %d MiB of memory, and another has not ended "+
			"within the deadline: repeat the request later, write the file with smaller row groups, or use selvedge import", smallDecoderBytes>>20))
	}
	return nil
}

// ReserveDisk implements rowfile.Budget.
func (f *uploadedFile) ReserveDisk(bytes int) error {
	if f.diskErr != nil {
		return f.recordRefusal(f.diskErr)
	}
	if err := f.lease.Grow(bytes); err != nil {
		return f.recordRefusal(spoolError(err, f.q.server.service.Limits().ImportBytes))
	}
	return nil
}

func (f *uploadedFile) recordRefusal(err error) error {
	f.budgetErr = err
	return err
}

// replyError converts a reader's error to the error of the reply. A refusal by the
// budget takes precedence, because a decoder may report it as a damaged file.
func (f *uploadedFile) replyError(err error) error {
	switch {
	case f.budgetErr != nil:
		return f.budgetErr
	case errors.Is(err, syscall.ENOSPC):
		return spoolError(err, 0)
	}
	var reason errcode.Reason
	message := rowfile.Respell(err.Error(), func(option string) string {
		reason = errcode.ReasonImportOption
		return queryParameterName(option)
	})
	return api.Fail(api.BadFile, "%s", message).WithReason(reason)
}

func (f *uploadedFile) close() {
	if f.spool != nil {
		_ = f.spool.Close() // the next start removes any leftover files
	}
	if f.hasSlot {
		f.q.server.decoders.release(f.q.call.Tenant, f.isLarge)
	}
	f.lease.Release()
}
