// Package site hosts a static website (the site) in a fabric: it stores the files and serves them over HTTP.
//
// # Storage
//
// Content is addressed by its SHA-256 and cut into chunks, which are documents of the system collection reserved.Site. The manifest, which
// maps paths to hashes, is stored in the same way. A deploy writes the missing chunks and then one head document that names the manifest.
// Other locations apply these writes in order, so they serve the old files until they have all the new ones.
//
// # Concurrent deploys
//
// Two locations can deploy at the same time. If they shared chunks, one could remove a chunk that the other reuses. Heads and chunks therefore
// belong to ordered generations, and only the location that began a generation adds to it. A location that leaves the fabric and joins again
// counts as a different one.
//
// The head of the highest generation is served. A deploying location continues that generation if it is its own, and otherwise begins a higher
// one. It can then remove lower generations, because they never win again.
package site

import (
	"crypto/sha256"
	"encoding/hex"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/selvedge-db/selvedge/errcode"
)

// Limits of a site. Its total size is bounded only by the request body limit.
const (
	MaxFiles     = 50_000
	MaxPathBytes = 1024
)

// File identifies the content of a file.
type File struct {
	SHA256 string `json:"sha256"` // in hexadecimal
	Size   int64  `json:"size"`
}

// Manifest has the files of a site by their paths.
type Manifest map[string]File

func fileOf(content []byte) File {
	sum := sha256.Sum256(content)
	return File{hex.EncodeToString(sum[:]), int64(len(content))}
}

// Describe checks a set of files and returns its manifest.
func Describe(files map[string][]byte) (Manifest, error) {
	if len(files) > MaxFiles {
		return nil, errcode.Fail(errcode.BadParameter, "the site has %d files, at most %d are possible", len(files), MaxFiles)
	}
	m := make(Manifest, len(files))
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if err := CheckPath(name); err != nil {
			return nil, err
		}
		for i, r := range name {
			if r != '/' {
				continue
			}
			if _, isFile := files[name[:i]]; isFile {
				return nil, errcode.Fail(errcode.BadParameter, "%q is both a file and a folder of %q: rename one", name[:i], name)
			}
		}
		m[name] = fileOf(files[name])
	}
	return m, nil
}

// CheckPath refuses a path that a browser cannot request, or that would leave a folder to which the site is copied.
func CheckPath(name string) error {
	if len(name) > MaxPathBytes {
		return errcode.Fail(errcode.BadParameter, "the path %.60q... has %d bytes, at most %d are possible", name, len(name), MaxPathBytes)
	}
	if name == "." || !fs.ValidPath(name) || strings.ContainsFunc(name, func(r rune) bool { return r == '\\' || unicode.IsControl(r) }) {
		return errcode.Fail(errcode.BadParameter, `the path %q is not valid: want a relative one such as css/app.css, without ".", "..", backslashes or control characters`, name)
	}
	return nil
}
