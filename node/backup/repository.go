// Package backup keeps encrypted backups of a location's key-value store in an object store, and restores the state of any time that they cover.
//
// A snapshot is a copy of all keys and values in chunks. Chunks are named by their content and end at boundaries chosen by key hashes, so
// snapshots share what has not changed, whichever files the store keeps it in.
//
// The store's write batches are uploaded too, in numbered segments, as in WAL archiving. A generation is a run of batches without a gap.
// The state at a given time is a snapshot plus the following batches of its generation. After a stop or a crash, a marker object (a link)
// lets the next generation begin with the last state of the one before, until it has its own snapshot.
//
// # Guarantees
//
//   - Only durable batches leave the location, and a restored batch comes with all batches that were visible before it.
//   - A time that the objects do not cover is refused with ErrNotCovered, and a changed object with ErrDamaged.
//   - Writers never wait for the object store. When the buffer is full, the generation ends and a later one follows.
//
// The loss of the newest objects cannot be detected: the backup then ends earlier.
//
// # Format, version 1
//
//	snapshots/LOCATION/SERIAL-GENERATION-SEGMENT-TIME   a manifest in JSON
//	chunks/LOCATION/HMAC                                operations
//	log/LOCATION/GENERATION-SEGMENT-UNTIL               batches: time (8 bytes), length (uvarint), operations
//	log/LOCATION/GENERATION-after-GENERATION-SEGMENTS   a link, without content
//
// Times are Unix milliseconds. An operation is a kind (1 byte) and two byte strings, each after its length (uvarint).
// An object is the version (1 byte), the name of a key (16), a salt (32), and its content in S2 under AES-256-GCM.
// The salt gives each object its own key, and the object's name is authenticated.
package backup

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/klauspost/compress/s2"

	"github.com/selvedge-db/selvedge/internal/env/disk/encrypted"
)

var (
	// ErrDamaged marks an object that is missing, or is not what was written.
	ErrDamaged = errors.New("the backup is damaged")
	// ErrArchived marks an object in a storage class that does not allow downloads.
	ErrArchived = errors.New("the object is archived")
	// ErrNotCovered marks a time whose state the backup does not have.
	ErrNotCovered = errors.New("the backup does not cover")
)

// Bucket is a folder in an object store. Its calls time out when the store does not answer.
type Bucket interface {
	// Put does not retain data after it has succeeded.
	Put(ctx context.Context, name string, data []byte) error
	// Get marks the error for a missing object with fs.ErrNotExist, and for an archived one with ErrArchived.
	Get(ctx context.Context, name string) ([]byte, error)
	List(ctx context.Context, prefix string) ([]Object, error)
	Delete(ctx context.Context, name string) error
}

// VersioningChecker is an optional interface of a Bucket.
type VersioningChecker interface {
	// CheckVersioning tells the operator what to do if the bucket keeps deleted objects indefinitely. Otherwise advice is empty.
	CheckVersioning(ctx context.Context) (advice string, err error)
}

// Object is an entry of a listing.
type Object struct {
	Name     string
	Size     int64
	Modified time.Time
	Archived bool // by its storage class; only a download tells for certain
}

// Repository holds the backups of one location. The first of its keys encrypts, and all decrypt.
type Repository struct {
	Bucket   Bucket
	Location string
	Keys     *encrypted.Keys
}

const (
	snapshotFolder = "snapshots/"
	chunkFolder    = "chunks/"
	logFolder      = "log/"

	formatVersion = 1
	saltOffset    = 1 + 16
	headerBytes   = saltOffset + 32
)

func (r *Repository) prefix(folder string) string { return folder + r.Location + "/" }

// chunkName names a chunk by a keyed hash of its content, so that the name cannot be used to confirm a guess of the content.
func (r *Repository) chunkName(content []byte) string {
	secret, _ := r.Keys.Derive(r.Keys.Names()[0], nil, "selvedge backup chunk name")
	mac := hmac.New(sha256.New, secret)
	mac.Write(content)
	return r.prefix(chunkFolder) + hex.EncodeToString(mac.Sum(nil))
}

func (r *Repository) cipherOf(header []byte) (cipher.AEAD, error) {
	name := string(header[1:saltOffset])
	secret, found := r.Keys.Derive(name, header[saltOffset:headerBytes], "selvedge backup object")
	if !found {
		return nil, fmt.Errorf("%w: it is encrypted with the key %q; add that key to the key file", encrypted.ErrKey, name)
	}
	block, err := aes.NewCipher(secret)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}

// encode compresses and encrypts an object. scratch and out are optional memory for the compression and the result.
func (r *Repository) encode(name string, content, scratch, out []byte) ([]byte, error) {
	header := append(out[:0], make([]byte, headerBytes)...)
	header[0] = formatVersion
	copy(header[1:saltOffset], r.Keys.Names()[0])
	_, _ = rand.Read(header[saltOffset:]) // never fails
	box, err := r.cipherOf(header)
	if err != nil {
		return nil, err
	}
	nonce := make([]byte, box.NonceSize()) // the key is used once
	//lint:ignore SA1019 S2 is part of the format of backups.
	return box.Seal(header, nonce, s2.Encode(scratch, content), []byte(name)), nil
}

// read fetches, authenticates and decompresses an object.
func (r *Repository) read(ctx context.Context, name string) ([]byte, error) {
	data, err := r.Bucket.Get(ctx, name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%w: %s is missing", ErrDamaged, name)
	case err != nil:
		return nil, err
	}
	return r.decode(name, data)
}

// decode reverses encode.
func (r *Repository) decode(name string, data []byte) ([]byte, error) {
	switch {
	case len(data) < headerBytes:
		return nil, fmt.Errorf("%w: %s is truncated", ErrDamaged, name)
	case data[0] != formatVersion:
		return nil, fmt.Errorf("%w, or needs a newer selvedge: %s has format %d, not %d", ErrDamaged, name, data[0], formatVersion)
	}
	box, err := r.cipherOf(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	content, err := box.Open(nil, make([]byte, box.NonceSize()), data[headerBytes:], []byte(name))
	if err == nil {
		content, err = s2.Decode(nil, content)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrDamaged, name, err)
	}
	return content, nil
}

// isUnreadable distinguishes damage, archiving or a missing key of one object from a failure of the object store.
func isUnreadable(err error) bool {
	return errors.Is(err, ErrDamaged) || errors.Is(err, ErrArchived) || errors.Is(err, encrypted.ErrKey)
}

// writeVerified stores an object and reads it back.
func (r *Repository) writeVerified(ctx context.Context, name string, content []byte) (size int64, err error) {
	data, err := r.encode(name, content, nil, nil)
	if err != nil {
		return 0, err
	}
	if err := r.Bucket.Put(ctx, name, data); err != nil {
		return 0, err
	}
	_, err = r.read(ctx, name)
	return int64(len(data)), err
}
