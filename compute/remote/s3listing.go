package remote

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/selvedge-db/selvedge/internal/env"
)

// A source of S3 reads objects in the order of their modification times. A slow upload can appear with an earlier time than objects that
// have been read, so a time alone would miss it, and a list of all objects would grow without end. The source remembers the latest
// objects one by one, and the older ones by a time.

const (
	maxRemembered = 1000
	maxUnread     = 10_000 // of one listing; the next one finds the others
)

// object is an entry of a listing.
type object struct {
	Modified int64  `json:"modified"` // Unix milliseconds
	Key      string `json:"key"`
	etag     string
	size     int64
}

func (o object) compare(other object) int {
	return cmp.Or(cmp.Compare(o.Modified, other.Modified), strings.Compare(o.Key, other.Key))
}

// id stays when an object is uploaded again with the same content.
func (o object) id() string { return digest(16, o.Key, o.etag) }

// progress is the Mark of a source of S3.
type progress struct {
	Upto object   `json:"upto"` // the objects up to this one have been read
	Read []string `json:"read"` // the ids of the later ones that have been read

	listed []object // those of Read, in order
}

func (p *progress) String() string {
	data, _ := json.Marshal(p) // it has only texts and numbers
	return string(data)
}

// remember records that an object has been read.
func (p *progress) remember(o object) {
	at, _ := slices.BinarySearchFunc(p.listed, o, object.compare)
	p.listed, p.Read = slices.Insert(p.listed, at, o), slices.Insert(p.Read, at, o.id())
}

// compact covers the oldest remembered objects by Upto, but none after the next unread one.
func (p *progress) compact(unread []object) {
	for len(p.listed) > maxRemembered && (len(unread) == 0 || p.listed[0].compare(unread[0]) < 0) {
		p.Upto, p.listed, p.Read = p.listed[0], p.listed[1:], p.Read[1:]
	}
}

// list returns the earliest unread objects in order, and forgets those that were deleted.
func (b *Bucket) list(ctx context.Context, p *progress) (unread []object, err error) {
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	wasRead, read := map[string]bool{}, map[string]object{}
	for _, id := range p.Read {
		wasRead[id] = true
	}
	keepEarliest := func() {
		slices.SortFunc(unread, object.compare)
		unread = unread[:min(len(unread), maxUnread)]
	}
	for info := range b.client.ListObjectsIter(ctx, b.cfg.Bucket, minio.ListObjectsOptions{Prefix: b.cfg.Path, Recursive: true}) {
		switch o := (object{info.LastModified.UnixMilli(), info.Key, info.ETag, info.Size}); {
		case info.Err != nil:
			return nil, fmt.Errorf("listing the bucket %s: %w", b.cfg.Bucket, info.Err)
		case len(o.Key)+len(o.etag) > maxFieldBytes:
			return nil, fmt.Errorf("the listing of the bucket %s has an entry of more than %d bytes", b.cfg.Bucket, maxFieldBytes)
		case o.size == 0 || o.compare(p.Upto) <= 0: // folders and markers such as _SUCCESS are empty
		case wasRead[o.id()]:
			read[o.id()] = o
		default:
			if unread = append(unread, o); len(unread) == 2*maxUnread {
				keepEarliest()
			}
		}
	}
	if err := ctx.Err(); err != nil { // the library then ends the listing without an error
		return nil, err
	}
	keepEarliest()
	p.listed, p.Read = nil, nil
	for _, o := range read {
		p.listed = append(p.listed, o)
	}
	slices.SortFunc(p.listed, object.compare)
	for _, o := range p.listed {
		p.Read = append(p.Read, o.id())
	}
	return unread, nil
}

// readBucket emits the rows of the unread objects, and then waits for more.
func (s *Source) readBucket(ctx context.Context, at Position) error {
	b, err := OpenBucket(s.cfg)
	if err != nil {
		return err
	}
	defer b.Close()
	var p progress
	if err := json.Unmarshal([]byte(cmp.Or(at.Mark, "{}")), &p); err != nil {
		return fmt.Errorf("the stored position is damaged: %w", err)
	}
	for {
		unread, err := b.list(ctx, &p)
		if err != nil {
			return err
		}
		if len(unread) == 0 {
			s.setConnected()
		}
		if err := s.readObjects(ctx, b, &p, &at, unread); err != nil {
			return err
		}
		if len(unread) < maxUnread {
			if err := env.Sleep(ctx, s.cfg.Clock, s.cfg.Interval); err != nil {
				return err
			}
		}
	}
}

// readObjects emits the rows of some objects, and advances p and at past them.
func (s *Source) readObjects(ctx context.Context, b *Bucket, p *progress, at *Position, unread []object) error {
	// A position has room for one unfinished object, so that comes first.
	if i := slices.IndexFunc(unread, func(o object) bool { return o.id() == at.Object }); i >= 0 {
		unread = slices.Concat(unread[i:i+1], unread[:i], unread[i+1:])
	} else if at.Object != "" {
		*at = Position{Of: at.Of, Mark: at.Mark}
		if err := s.emit(ctx, Message{Position: new(*at), Err: errors.New("an object was deleted or replaced before all its rows were read")}); err != nil {
			return err
		}
	}
	for i, o := range unread {
		if at.Object != o.id() {
			at.Object, at.Rows = o.id(), 0
		}
		if err := s.readObject(ctx, b, o, *at); err != nil {
			return err
		}
		p.remember(o)
		p.compact(unread[i+1:])
		*at = Position{Of: at.Of, Mark: p.String()}
		if err := s.emit(ctx, Message{Position: new(*at)}); err != nil {
			return err
		}
	}
	return nil
}
