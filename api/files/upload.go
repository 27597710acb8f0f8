package files

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/errcode"
	blobs "github.com/selvedge-db/selvedge/fabric/files"
	"github.com/selvedge-db/selvedge/internal/unicode15"
	"github.com/selvedge-db/selvedge/replication"
)

const (
	// ChunkBytes is the unit in which an unfinished upload is kept.
	ChunkBytes = blobs.ChunkBytes
	// Unknown stands for a size that the client has not given.
	Unknown = -1

	maxUploadIDBytes = 128
	// cpuPerByte is the estimate that a tenant is charged for storing. The elapsed time is mostly a wait for the disk and for replication.
	cpuPerByte = 5 * time.Nanosecond
)

// Piece is the part of a file that one request carries. If Length and Total are both Unknown, it is the whole file.
type Piece struct{ From, Length, Total int64 }

// Last reports whether the piece ends the file.
func (p Piece) Last() bool { return p.From+p.Length == p.Total }

// Request describes an upload, or one piece of it.
type Request struct {
	Ref
	Piece
	Type      string
	ID        string // chosen by the client; empty if the upload cannot be resumed
	Detached  bool   // it stores the bytes, and leaves the document as it is
	Transient bool   // only a running request knows the ID, so an abandoned upload is freed soon
	Condition Condition
}

// Upload is a request that has passed the checks. It has three steps, Prepare, Receive and Commit, because only the first and the last have a deadline.
type Upload struct {
	files    Files
	request  Request
	identity string           // what a repeat must have in common with it, besides the bytes
	first    Info             // the reply to an earlier request with the same idempotency key
	stored   blobs.Descriptor // set after the last piece
	// Offset is the number of bytes that are kept. Receive sets it, also if it fails with errcode.UploadOffset.
	Offset int64
}

// Prepare refuses an upload that could not be committed now, so that the client need not send its bytes.
func (f Files) Prepare(ctx context.Context, r Request) (_ *Upload, err error) {
	u, size := &Upload{files: f, request: r}, max(r.Total, r.From+r.Length, 0)
	u.identity = fmt.Sprintf("put %q %q %q %t", r.Ref, r.Type, r.Condition, r.Detached)
	if u.first, err = f.firstReply(ctx, u.identity); err != nil || u.first.ID != "" {
		return u, err
	}
	if len(r.ID) > maxUploadIDBytes {
		return nil, api.Fail(api.BadParameter, "upload has %d bytes: at most %d", len(r.ID), maxUploadIDBytes)
	}
	if r.Detached && len(r.Condition.Match)+len(r.Condition.NoneMatch) > 0 {
		return nil, api.Fail(api.BadParameter, "attach=false changes no file, so it takes no precondition: give a revision with the write that attaches it")
	}
	if u.request.Type, err = f.Check(r.Ref, size, r.Type); err != nil {
		return nil, err
	}
	if err := api.CheckMeasuredRoom(f.service, f.call, size-r.From); err != nil {
		return nil, api.AsError(err)
	}
	err = f.try(ctx, func() error {
		err := u.checkDocument(ctx)
		if err == nil {
			_, err = u.attach(ctx, placeholder(size, u.request.Type))
			return exceptMissingBlob(err)
		}
		if r.Detached && api.AsError(err).Code == api.DocumentNotFound && f.mayWriteAll(r.Collection) {
			return nil // an insert can attach the file
		}
		return err
	})
	if err != nil { // an earlier attempt may just have committed, and so have broken the condition
		if u.first, _ = f.firstReply(ctx, u.identity); u.first.ID == "" {
			return nil, err
		}
	}
	return u, nil
}

func (f Files) mayWriteAll(collection string) bool {
	rights := f.call.Rights
	return rights == nil || rights.Collection(collection).Whole() && rights.Collection(collection).Right().Has(policy.Write)
}

// placeholder stands for a file in the trial of a write.
func placeholder(size int64, mediaType string) blobs.Descriptor {
	return blobs.Descriptor{ID: "file-" + strings.Repeat("0", 32), Size: size, Type: mediaType, SHA256: strings.Repeat("0", 64)}
}

// exceptMissingBlob drops the fabric's refusal of a placeholder, which comes after the caller's rules have allowed the write.
func exceptMissingBlob(err error) error {
	if err != nil && api.AsError(err).Code == api.BadDocument {
		return nil
	}
	return err
}

func (u *Upload) checkDocument(ctx context.Context) error {
	doc, err := u.files.readForUpdate(ctx, u.request.Ref)
	if err != nil {
		return err
	}
	present, _ := blobs.Find(doc, u.request.Name)
	return cmp.Or(blobs.CheckDocument(doc), u.request.Condition.Check(present.SHA256))
}

func (u *Upload) attach(ctx context.Context, d blobs.Descriptor) (Info, error) {
	f, r := u.files, &u.request
	reply, err := f.service.Write(ctx, f.call, api.OpUpdate, r.Collection, r.Key, blobs.Attach(r.Name, d), &api.WriteOptions{MergeObjects: true})
	return Info{r.Name, d, reply.Key, reply.Rev}, err
}

// blobOf names an upload, so that only its caller can continue it.
func (f Files) blobOf(r *Request) blobs.Upload {
	u := blobs.Upload{Owner: blobs.Owner{Collection: r.Collection, Key: r.Key}, Type: r.Type, AttachNow: !r.Detached, Transient: r.Transient}
	if coll, ok := f.call.Fabric.Collection(r.Collection); ok && !coll.Local {
		u.Pace = f.pace
	}
	if r.ID != "" {
		caller := f.call.Identity.Bearer()
		if f.call.Identity.User == access.EndUser { // a renewed token may have other claims
			caller = "\n" + f.call.Identity.Name()
		}
		u.Resume = unicode15.Sprintf("%q %q %q", caller, r.Name, r.ID)
	}
	return u
}

// pace keeps an upload from running ahead of replication, where other writes would queue behind it. The meter is already paused.
func (f Files) pace(ctx context.Context, stamp clock.Stamp) {
	want := replication.Want{Held: clock.VectorOf(clock.Row{Origin: stamp.Origin, Time: stamp.Time}), Bulk: true}
	_ = f.service.Planet().Await(ctx, f.call.Tenant, f.call.FabricName, want) // an upload needs no other location
}

// Offset returns where the caller's upload continues, or 0 if it is unknown here.
func (f Files) Offset(ctx context.Context, r Ref, id string) (int64, error) {
	if err := f.call.CheckExists(r.Collection); err != nil {
		return 0, err
	}
	return blobs.Offset(ctx, f.call.Fabric, f.blobOf(&Request{Ref: r, ID: id}))
}

// Receive stores the piece.
func (u *Upload) Receive(ctx context.Context, body io.Reader) error {
	f, r := u.files, &u.request
	if u.first.ID != "" {
		return u.receiveRepeat(body)
	}
	w, err := blobs.NewWriter(ctx, f.call.Fabric, f.blobOf(r))
	if err != nil {
		return err
	}
	defer w.Abort()
	if u.Offset = w.Offset(); r.From > u.Offset {
		return api.Fail(errcode.UploadOffset, "the piece begins at byte %d, and this location has %d bytes", r.From, u.Offset)
	}
	end, err := u.copy(ctx, w, body)
	switch {
	case err != nil:
		return err
	case r.Length != Unknown && end != r.From+r.Length:
		return api.Fail(api.BadParameter, "the body does not have the %d bytes that Content-Range names", r.Length)
	case !r.Last():
		f.call.Work().Wait(ctx, func() { err = w.Flush() })
		u.Offset = w.Offset()
	case end < u.Offset:
		return api.Fail(api.BadParameter, "the upload already has %d bytes, more than this file: use a new id for each file", u.Offset)
	default:
		f.call.Work().Wait(ctx, func() { u.stored, err = w.Finish() })
	}
	return err
}

// copy writes the bytes of the body that lie beyond the offset. It returns the position in the file where the body has ended or become too long.
func (u *Upload) copy(ctx context.Context, w io.Writer, body io.Reader) (end int64, _ error) {
	f, r := u.files, &u.request
	buffer, work := make([]byte, 64<<10), f.call.Work()
	for end = r.From; ; {
		n, readErr := body.Read(buffer)
		data := buffer[min(max(u.Offset-end, 0), int64(n)):n]
		end += int64(n)
		if r.Length == Unknown {
			if _, err := f.Check(r.Ref, end, r.Type); err != nil {
				return end, err
			}
		} else if end > r.From+r.Length {
			return end, nil
		}
		ahead := int64(0)
		if r.Length != Unknown && end-int64(len(data)) == max(u.Offset, r.From) { // the first bytes to be stored
			ahead = r.From + r.Length - end
		}
		if err := cmp.Or(ctx.Err(), api.TakeRoom(ctx, f.service, f.call, int64(len(data)), ahead)); err != nil {
			return end, err
		}
		paused := work.Pause()
		_, err := w.Write(data)
		work.Resume(ctx, paused, time.Duration(n)*cpuPerByte)
		if err != nil || errors.Is(readErr, io.EOF) {
			return end, err
		}
		if readErr != nil {
			return end, readErr
		}
	}
}

// receiveRepeat stores nothing. It reads the piece only to notice an idempotency key that is used for another file.
func (u *Upload) receiveRepeat(body io.Reader) error {
	r, hash := &u.request, sha256.New()
	n, err := io.Copy(hash, io.LimitReader(body, u.first.Size+1))
	u.Offset, u.stored = r.From+n, u.first.Descriptor
	if r.Last() {
		u.stored.Size = u.Offset
	}
	if r.Last() && r.From == 0 {
		u.stored.SHA256 = hex.EncodeToString(hash.Sum(nil))
	}
	if err == nil && u.Offset > u.first.Size {
		return OtherContent()
	}
	return err
}

// OtherContent is the error of an upload whose idempotency key belongs to another file.
func OtherContent() error {
	return api.Fail(api.IdempotencyReused, "the first request with this key had another file")
}

// Commit checks the upload again after its last piece, and attaches the file.
func (u *Upload) Commit(ctx context.Context) (Info, error) {
	r := &u.request
	return u.commit(ctx, func() (Info, error) {
		if r.Detached {
			return Info{Name: r.Name, Descriptor: u.stored, Key: r.Key}, nil
		}
		if err := u.checkDocument(ctx); err != nil {
			return Info{}, err
		}
		if r.ID != "" {
			if isRepeat, err := blobs.NoteAttached(u.files.call.Tx(), u.files.blobOf(r), u.stored); err != nil {
				return Info{}, err
			} else if isRepeat {
				return u.answerRepeat(ctx)
			}
		}
		return u.attach(ctx, u.stored)
	})
}

// answerRepeat answers the last piece of an upload that was attached before. It changes nothing.
func (u *Upload) answerRepeat(ctx context.Context) (Info, error) {
	doc, err := u.files.readForUpdate(ctx, u.request.Ref)
	if err != nil {
		return Info{}, err
	}
	if present, _ := blobs.Find(doc, u.request.Name); present.SHA256 == u.stored.SHA256 {
		return u.attach(ctx, present)
	}
	return Info{}, api.Fail(errcode.FileChanged, "the upload %s has finished before, and its file was replaced or removed since", errcode.Quote(u.request.ID)).
		WithHelp("Nothing was changed. To store the file again, upload it with a new id.")
}

func (u *Upload) commit(ctx context.Context, write func() (Info, error)) (info Info, err error) {
	f := u.files
	if info = u.first; info.ID == "" {
		info, err = f.commit(ctx, u.request.Collection, u.identity, func() (Info, error) {
			_, err := f.Check(u.request.Ref, u.stored.Size, u.stored.Type)
			if err = cmp.Or(f.service.CheckRightsUnchanged(f.call), err); err != nil {
				return Info{}, err
			}
			return write()
		})
	}
	if err == nil && (info.SHA256 != u.stored.SHA256 || info.Size != u.stored.Size) {
		return Info{}, OtherContent()
	}
	return info, err
}
