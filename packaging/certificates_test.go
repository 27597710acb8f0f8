package main

import (
	"archive/tar"
	"bytes"
	"crypto/x509"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestImageHasRootCertificates(t *testing.T) {
	t.Parallel()
	const roots = "etc/ssl/certs/ca-certificates.crt"
	tree := t.TempDir()
	for _, name := range []string{"bin/selvedge", "share/doc/selvedge/LICENSE", "share/doc/selvedge/THIRD-PARTY-LICENSES"} {
		if err := writeFile(filepath.Join(tree, name), name); err != nil {
			t.Fatal(err)
		}
	}
	layer, err := imageFiles(release{}, tree)
	if err != nil {
		t.Fatal(err)
	}
	var text []byte
	files := tar.NewReader(bytes.NewReader(layer))
	for header, err := files.Next(); err == nil; header, err = files.Next() {
		if header.Name == roots && header.Mode&0o004 != 0 {
			text, _ = io.ReadAll(files)
		}
	}
	if n := bytes.Count(text, []byte("BEGIN CERTIFICATE")); n < 50 || !x509.NewCertPool().AppendCertsFromPEM(text) {
		t.Errorf("the image has %d root certificates that its user can read", n)
	}
	dockerfile, err := os.ReadFile(filepath.Join("image", "Dockerfile"))
	if err != nil || !strings.Contains(string(dockerfile), " /"+roots+"\n") {
		t.Errorf("the Dockerfile does not copy /%s: %v", roots, err)
	}
}
