package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/client"
)

// functionWatch bundles a function again when one of its files may have changed.
type functionWatch struct {
	flags       *functionFlags
	file        string
	inputs      []string
	fingerprint string // of the inputs, from before the last successful read
	failure     string // the error that was reported last
}

// poll rebuilds the function if its files may have changed. It reports each new error once, and rebuilds at every poll until the error is
// gone, because the remedy may be a file that does not exist yet.
func (w *functionWatch) poll(report io.Writer) (client.Deployment, bool) {
	fingerprint := fingerprintFiles(w.inputs)
	if fingerprint != "" && fingerprint == w.fingerprint {
		return client.Deployment{}, false
	}
	f, inputs, err := w.flags.read(w.file)
	w.inputs, w.fingerprint = inputs, fingerprint
	switch {
	case err == nil:
		w.failure = ""
	case !errors.Is(err, fs.ErrNotExist) && err.Error() != w.failure: // the file may be missing for a moment while an editor replaces it
		w.failure = err.Error()
		fmt.Fprintln(report, w.failure)
	}
	return f, err == nil
}

// coarsestFileTime is the resolution of modification times on FAT. A younger file can change again without getting a new time.
const coarsestFileTime = 2 * time.Second

// fingerprintFiles returns the sizes and times of files, or "" if a file is inaccessible or younger than coarsestFileTime.
func fingerprintFiles(files []string) string {
	var b strings.Builder
	for _, file := range files {
		info, err := os.Stat(file)
		if err != nil || time.Since(info.ModTime()).Abs() < coarsestFileTime {
			return ""
		}
		fmt.Fprintln(&b, file, info.Size(), info.ModTime().UnixNano())
	}
	return b.String()
}
