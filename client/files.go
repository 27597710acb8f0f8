package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// FilesMember is the member of a document that describes its files.
const FilesMember = "_files"

// The errors of transfers that the client detects itself.
var (
	ErrFileChanged = errors.New("the file has been replaced")
	ErrFileDamaged = errors.New("the bytes do not match the file's SHA-256")
)

// FileLimits restricts the uploads to a collection, and says which of its files are public.
type FileLimits struct {
	MaxSize *int64   `json:"maxSize,omitempty"` // in bytes; nil for the location's limit, and zero for no files
	Types   []string `json:"types,omitempty"`   // such as image/*; empty for all

	Public *PublicFiles `json:"public,omitempty"` // nil if no file is public
}

// PublicFiles declares what anybody may download of a collection without a credential.
type PublicFiles struct {
	Sizes     map[string]ImageSize `json:"sizes,omitempty"`
	Originals bool                 `json:"originals,omitempty"` // the files as they were uploaded, with their metadata
	Names     []string             `json:"names,omitempty"`     // each may end in *; empty for all files
	MaxAge    *int64               `json:"maxAge,omitempty"`    // the seconds for which caches may keep a reply; nil for an hour
}

// ImageSize is a box into which an image is reduced. An edge of zero is not limited.
type ImageSize struct {
	Width  int    `json:"width,omitempty"`
	Height int    `json:"height,omitempty"`
	Fit    string `json:"fit,omitempty"` // "cover" crops the image to the proportions of the box
}

// FileInfo describes a file. Without Name, it is the descriptor in a document's FilesMember.
type FileInfo struct {
	Name   string `json:"name,omitempty"`
	ID     string `json:"id"`
	Size   int64  `json:"size"`
	Type   string `json:"type"`
	SHA256 string `json:"sha256"` // in hexadecimal digits
}

// FilesOf lists the files of a document, sorted by name. It ignores an application's own data in FilesMember.
func FilesOf(document json.RawMessage) (files []FileInfo) {
	if !bytes.Contains(document, []byte(`"`+FilesMember+`"`)) {
		return nil
	}
	doc, _ := value.Parse(document, value.Limits{Bytes: len(document)}) // what is not JSON has no files
	all, _ := doc.Get(FilesMember)
	for _, m := range all.Members() {
		var info FileInfo
		err := json.Unmarshal(value.AppendJSON(nil, m.Value), &info)
		if id, ok := strings.CutPrefix(info.ID, "file-"); err == nil && ok && m.Value.Len() == 4 && isHex(id, 32) && isHex(info.SHA256, 64) {
			info.Name = m.Name
			files = append(files, info)
		}
	}
	return files
}

func isHex(text string, digits int) bool {
	return len(text) == digits && strings.Trim(text, "0123456789abcdef") == ""
}

// File names a file of a document. It need not exist.
type File struct {
	client                *Client
	collection, key, name string
}

// File returns a handle, and sends nothing.
func (c *Client) File(collection, key, name string) File { return File{c, collection, key, name} }

func (f File) path() string {
	path := "/files"
	for _, segment := range []string{f.collection, f.key, f.name} {
		if segment = url.PathEscape(segment); segment == "." || segment == ".." { // a proxy would resolve them
			segment = strings.ReplaceAll(segment, ".", "%2E")
		}
		path += "/" + segment
	}
	return path
}

// Info reads the file's descriptor from its document. IsNotFound holds for the error if either is missing.
func (f File) Info(ctx context.Context) (FileInfo, error) {
	var document json.RawMessage
	if _, err := f.client.Get(ctx, f.collection, f.key, &document); err != nil {
		return FileInfo{}, err
	}
	for _, info := range FilesOf(document) {
		if info.Name == f.name {
			return info, nil
		}
	}
	return FileInfo{}, &Error{Status: http.StatusNotFound, ErrorNum: NumFileNotFound, Code: "file-not-found", Index: -1, Message: fmt.Sprintf("%s/%s has no file %q", f.collection, f.key, f.name)}
}

// Remove removes the file from its document.
func (f File) Remove(ctx context.Context) error {
	return f.client.do(ctx, &call{method: http.MethodDelete, path: f.path(), repeat: repeatKeyed}, nil)
}

// FileLink is an address from which anyone can download a file.
type FileLink struct {
	URL       string `json:"url"`
	ExpiresAt int64  `json:"expiresAt"` // in Unix seconds
}

// Link returns a link that lasts for lifetime, rounded up to seconds. Zero leaves that to the server.
func (f File) Link(ctx context.Context, lifetime time.Duration) (link FileLink, err error) {
	body := map[string]int64{}
	if lifetime != 0 {
		body["seconds"] = int64((lifetime + time.Second - 1) / time.Second)
	}
	k := &call{method: http.MethodPost, path: f.path() + "/link", body: body, repeat: repeatRead}
	if err = f.client.do(ctx, k, &link); err == nil {
		link.URL = k.at + link.URL
	}
	return link, err
}

// FileCopier gives files to the copy of a document. A descriptor is valid only in the document for which it was uploaded.
type FileCopier struct {
	Client     *Client
	Collection string     // of the copy
	Placement  *Placement // of that collection
	Open       func(FileInfo) (io.ReadCloser, error)
}

// Upload uploads the files that a document describes, and returns it with their new descriptors. The caller then inserts it.
func (c FileCopier) Upload(ctx context.Context, document json.RawMessage) (json.RawMessage, error) {
	doc, err := value.Parse(document, value.Limits{Bytes: len(document)})
	key := ""
	if err == nil {
		key, err = c.storedKey(doc)
	}
	if err != nil {
		return nil, &Error{Status: http.StatusBadRequest, ErrorNum: NumBadParameter, Code: "bad-parameter", Index: -1, Message: err.Error()}
	}
	descriptors, _ := doc.Get(FilesMember)
	for _, file := range FilesOf(document) {
		content, err := c.Open(file)
		if err != nil {
			return nil, fmt.Errorf("file %q: %w", file.Name, err)
		}
		stored, err := c.Client.File(c.Collection, key, file.Name).Put(ctx, content, UploadOptions{Type: file.Type, Size: file.Size, SHA256: file.SHA256, Unattached: true})
		if _ = content.Close(); err != nil {
			return nil, fmt.Errorf("file %q: %w", file.Name, err)
		}
		descriptor, _ := descriptors.Get(file.Name)
		descriptors = descriptors.With(file.Name, descriptor.With("id", value.String(stored.ID)).With("type", value.String(stored.Type)))
	}
	return value.AppendJSON(nil, doc.With(FilesMember, descriptors)), nil
}

// storedKey returns the key that an insert will give a document.
func (c FileCopier) storedKey(doc value.Value) (string, error) {
	key, _ := doc.Get(region.KeyField)
	if key.Str() == "" {
		return "", errors.New("a document with files needs a _key")
	}
	if c.Placement == nil {
		return key.Str(), nil
	}
	name, err := c.Placement.Target(key.Str(), doc)
	if name = cmp.Or(name, c.Client.region); name == "" || err != nil {
		return "", cmp.Or(err, errors.New("a document with files needs a region: name one, or begin the _key with it"))
	}
	return c.Placement.Key(name, key.Str(), doc)
}
