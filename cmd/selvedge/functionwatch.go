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
	fingerprint string // fingerprintFiles(inputs), taken before the last build
	lastError   string // the error that was reported last
}

// poll rebuilds the function if its files may have changed. It reports each new error once, and rebuilds at every poll until the error is
// gone, because the remedy may be a file that does not exist yet.
func (w *functionWatch) poll(report io.Writer) (client.Deployment, bool) {
	fingerprint := fingerprintFiles(w.inputs)
	if fingerprint != "" && fingerprint == w.fingerprint {
		return client.Deployment{}, false
	}
	f, inputs, err := w.flags.buildDeployment(w.file)
	w.inputs, w.fingerprint = inputs, fingerprint
	switch {
	case err == nil:
		w.lastError = ""
	case !errors.Is(err, fs.ErrNotExist) && err.Error() != w.lastError: // the file may be missing for a moment while an editor replaces it
		w.lastError = err.Error()
		fmt.Fprintln(report, w.lastError)
	}
	return f, err == nil
}

// modTimeResolution is the coarsest resolution of modification times, that of FAT. A younger file can change again without getting a new time.
const modTimeResolution = 2 * time.Second

// fingerprintFiles returns the sizes and modification times of files, or "" if a file is inaccessible or younger than modTimeResolution.
func fingerprintFiles(files []string) string {
	var b strings.Builder
	for _, file := range files {
		info, err := os.Stat(file)
		if err != nil || time.Since(info.ModTime()).Abs() < modTimeResolution {
			return ""
		}
		fmt.Fprintln(&b, file, info.Size(), info.ModTime().UnixNano())
	}
	return b.String()
}
