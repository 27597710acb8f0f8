package program

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"fmt"
	"io"

	"github.com/selvedge-db/selvedge/errcode"
)

// MaxModuleBytes limits a WebAssembly module.
const MaxModuleBytes = 8 << 20

// DecodeModule decodes a module from base64, as a deployment gives it.
func DecodeModule(text string) (string, error) {
	code, err := base64.StdEncoding.DecodeString(text)
	if err != nil || len(code) == 0 || len(code) > MaxModuleBytes {
		return "", errcode.Fail(errcode.BadParameter, "the code of a function in WebAssembly is a module of 1 byte to %d MiB in base64", MaxModuleBytes>>20)
	}
	return string(code), nil
}

// packModule compresses and encodes a module for a document.
func packModule(code string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, _ = io.WriteString(w, code) // writing to a buffer cannot fail
	_ = w.Close()
	return base64.StdEncoding.EncodeToString(b.Bytes())
}

func unpackModule(text string) (string, error) {
	packed, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return "", fmt.Errorf("module of a function: %w", err)
	}
	r, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return "", fmt.Errorf("module of a function: %w", err)
	}
	code, err := io.ReadAll(io.LimitReader(r, MaxModuleBytes))
	if err != nil {
		return "", fmt.Errorf("module of a function: %w", err)
	}
	return string(code), nil
}

// EncodedModule converts a stored, compressed module back to the plain base64 in which it was deployed.
func EncodedModule(stored string) (string, error) {
	code, err := unpackModule(stored)
	return base64.StdEncoding.EncodeToString([]byte(code)), err
}
