package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path"
	"path/filepath"
)

const (
	// imageUID is the user in the image. Kubernetes needs a numeric id to verify that it is not root.
	imageUID        = 65532
	imageDataFolder = "/var/lib/selvedge"
)

// object is a JSON object of the OCI image specification.
type object map[string]any

// imageConfig is the run configuration of the image. It must match image/Dockerfile.
type imageConfig struct {
	User         string
	Env          []string
	WorkingDir   string
	Entrypoint   []string
	Cmd          []string
	ExposedPorts map[string]struct{}
	Volumes      map[string]struct{}
	Labels       map[string]string
}

func newImageConfig(r release) imageConfig {
	return imageConfig{
		User: "65532:65532", Env: []string{"PATH=/usr/bin"}, WorkingDir: "/",
		Entrypoint: []string{"/usr/bin/selvedge"}, Cmd: []string{"serve", "--config", "/etc/selvedge/selvedge.yaml"},
		ExposedPorts: map[string]struct{}{"8400/tcp": {}, "8500/tcp": {}}, Volumes: map[string]struct{}{imageDataFolder: {}},
		Labels: map[string]string{
			"org.opencontainers.image.title": "selvedge", "org.opencontainers.image.licenses": "Apache-2.0",
			"org.opencontainers.image.version": r.version, "org.opencontainers.image.revision": r.commit,
		},
	}
}

// imageArchive collects the files of an OCI layout, and keeps the first error.
type imageArchive struct {
	files *tar.Writer
	r     release
	err   error
}

func (a *imageArchive) add(name string, content []byte) {
	if a.err == nil {
		a.err = a.files.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: 0o644, Size: int64(len(content)), ModTime: a.r.time})
	}
	if a.err == nil {
		_, a.err = a.files.Write(content)
	}
}

func (a *imageArchive) addJSON(name string, content any) {
	text, err := json.Marshal(content)
	a.err = errors.Join(a.err, err)
	a.add(name, text)
}

// blob adds content under its digest and returns its descriptor.
func (a *imageArchive) blob(kind string, content []byte) object {
	a.add(blobName(content), content)
	return object{"mediaType": "application/vnd.oci.image." + kind, "digest": digest(content), "size": len(content)}
}

func (a *imageArchive) blobJSON(kind string, content object) (object, string) {
	text, err := json.Marshal(content)
	a.err = errors.Join(a.err, err)
	return a.blob(kind, text), blobName(text)
}

func digest(content []byte) string {
	sum := sha256.Sum256(content)
	return "sha256:" + hex.EncodeToString(sum[:])
}

func blobName(content []byte) string { return "blobs/sha256/" + digest(content)[len("sha256:"):] }

// writeImage writes a container image as an OCI layout. It includes the manifest of the older Docker format too, so that every
// container tool can load it.
func writeImage(file string, t target, r release, tree string) error {
	layer, err := imageFiles(r, tree)
	if err != nil {
		return err
	}
	var packed bytes.Buffer
	z := gzip.NewWriter(&packed)
	if _, err := z.Write(layer); err != nil {
		return err
	}
	if err := z.Close(); err != nil {
		return err
	}
	return create(file, func(w io.Writer) error {
		a := &imageArchive{files: tar.NewWriter(w), r: r}
		config, configName := a.blobJSON("config.v1+json", object{
			"created": r.time, "os": t.os, "architecture": t.arch, "config": newImageConfig(r),
			"rootfs":  object{"type": "layers", "diff_ids": []string{digest(layer)}},
			"history": []object{{"created": r.time, "created_by": "make dist"}},
		})
		manifest, _ := a.blobJSON("manifest.v1+json", object{
			"schemaVersion": 2, "mediaType": "application/vnd.oci.image.manifest.v1+json",
			"config": config, "layers": []object{a.blob("layer.v1.tar+gzip", packed.Bytes())},
		})
		manifest["annotations"] = object{"org.opencontainers.image.ref.name": "latest", "io.containerd.image.name": "docker.io/library/selvedge:latest"}
		a.addJSON("index.json", object{"schemaVersion": 2, "mediaType": "application/vnd.oci.image.index.v1+json", "manifests": []object{manifest}})
		a.addJSON("oci-layout", object{"imageLayoutVersion": "1.0.0"})
		a.addJSON("manifest.json", []object{{"Config": configName, "RepoTags": []string{"selvedge:latest"}, "Layers": []string{blobName(packed.Bytes())}}})
		return errors.Join(a.err, a.files.Close())
	})
}

// imageFiles returns the image's only layer as a tar archive: the program, its licences, its configuration, the TLS root
// certificates and its writable folders.
func imageFiles(r release, tree string) ([]byte, error) {
	var out bytes.Buffer
	files := tar.NewWriter(&out)
	folder := func(name string, mode int64, owner int) error {
		return files.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: name + "/", Mode: mode, Uid: owner, Gid: owner, ModTime: r.time})
	}
	content := func(name string, text []byte, mode int64) error {
		err := files.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: mode, Size: int64(len(text)), ModTime: r.time})
		if err != nil {
			return err
		}
		_, err = files.Write(text)
		return err
	}
	file := func(name, from string, mode int64) error {
		text, err := os.ReadFile(from)
		if err != nil {
			return err
		}
		return content(name, text, mode)
	}
	const licences = "usr/share/doc/selvedge"
	var err error
	for _, name := range []string{"etc", "etc/selvedge", "etc/ssl", "etc/ssl/certs", "usr", "usr/bin", "usr/share", "usr/share/doc", licences, "var", "var/lib"} {
		err = errors.Join(err, folder(name, 0o755, 0))
	}
	for _, name := range []string{"LICENSE", "THIRD-PARTY-LICENSES"} {
		err = errors.Join(err, file(path.Join(licences, name), filepath.Join(tree, "share", "doc", "selvedge", name), 0o644))
	}
	err = errors.Join(err,
		folder("tmp", 0o1777, 0), folder(imageDataFolder[1:], 0o700, imageUID),
		content(certificatesFile, rootCertificates(), 0o644), content(path.Join(licences, "CA-CERTIFICATES"), []byte(certificatesNotice), 0o644),
		file("etc/passwd", filepath.Join("image", "passwd"), 0o644),
		file("etc/selvedge/selvedge.yaml", filepath.Join("image", "selvedge.yaml"), 0o644),
		file("usr/bin/selvedge", filepath.Join(tree, "bin", "selvedge"), 0o755),
		files.Close())
	return out.Bytes(), err
}
