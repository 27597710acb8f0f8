// Package spool keeps bytes in a temporary file that is written once and read in any order.
//
// The file holds users' data outside the encrypted store, so it is encrypted with a key that exists only in memory.
// Where the system allows it, the file has no name and disappears with the process.
package spool

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
)

const namePrefix = "selvedge-spool-"

// File is a temporary file. Writes append to it.
type File struct {
	file        *os.File
	block       cipher.Block
	size        int64
	writtenBack int64 // see limitDirty
	unlinked    bool
	buffer      []byte
}

// New makes an empty file in dir, or in the temporary folder of the system if dir is empty.
func New(dir string) (*File, error) {
	var key [16]byte
	_, _ = rand.Read(key[:]) // it never fails
	block, err := aes.NewCipher(key[:])
	if err != nil {
		return nil, err
	}
	file, err := os.CreateTemp(dir, namePrefix)
	if err != nil {
		return nil, fmt.Errorf("can't make a temporary file: %w", err)
	}
	return &File{file: file, block: block, unlinked: os.Remove(file.Name()) == nil}, nil
}

// Size is how many bytes were written.
func (f *File) Size() int64 { return f.size }

// Write appends p.
func (f *File) Write(p []byte) (int, error) {
	f.buffer = append(f.buffer[:0], p...)
	f.crypt(f.buffer, f.size)
	n, err := f.file.WriteAt(f.buffer, f.size)
	if f.size += int64(n); err == nil {
		err = f.limitDirty()
	}
	if err != nil {
		return n, fmt.Errorf("can't write a temporary file: %w", err)
	}
	return n, nil
}

// ReadAt implements io.ReaderAt.
func (f *File) ReadAt(p []byte, offset int64) (int, error) {
	n, err := f.file.ReadAt(p, offset)
	if n > 0 {
		f.crypt(p[:n], offset)
	}
	return n, err
}

// crypt encrypts or decrypts the bytes that belong at an offset.
func (f *File) crypt(p []byte, offset int64) {
	var counter, skipped [aes.BlockSize]byte
	binary.BigEndian.PutUint64(counter[8:], uint64(offset/aes.BlockSize))
	stream := cipher.NewCTR(f.block, counter[:])
	stream.XORKeyStream(skipped[:], skipped[:offset%aes.BlockSize])
	stream.XORKeyStream(p, p)
}

// Close removes the file.
func (f *File) Close() error {
	f.shrink()
	err := f.file.Close()
	if !f.unlinked {
		err = errors.Join(err, os.Remove(f.file.Name()))
	}
	return err
}
