package files

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/picture"
	"github.com/selvedge-db/selvedge/internal/publicfiles"
)

// sizedImage is one size of an image, or the reason why its bytes give none.
type sizedImage struct {
	data              []byte
	mediaType, sha256 string
	refusal           *picture.Refusal
}

type memoryContent struct{ *bytes.Reader }

func (memoryContent) Close() error { return nil }

func (i sizedImage) open() io.ReadSeekCloser { return memoryContent{bytes.NewReader(i.data)} }

// sized returns a declared size of a file. The address has the version of the original.
func (f Files) sized(ctx context.Context, a Address, original Info, declared publicfiles.Declaration, cache *SizeCache) (sizedImage, error) {
	a.Key = original.Key
	key := sizeKey{f.call.Tenant, f.call.FabricName, a, declared.Sizes[a.Size]}
	service, envelope := f.service, *f.call.Request().Envelope
	envelope.Routing = api.Routing{}
	isPublic := func(ctx context.Context) bool {
		var c api.Call
		e := envelope
		return service.Begin(ctx, &c, &e) == nil && Of(service, &c).checkStillPublic(ctx, key) == nil
	}
	image, err := cache.get(ctx, f.call, key, isPublic, func() (sizedImage, error) { return f.resize(ctx, key, original, cache) })
	if err == nil { // making it may have taken seconds
		err = f.checkStillPublic(ctx, key)
	}
	switch r := image.refusal; {
	case err != nil:
		return image, api.AsError(err)
	case r == nil:
		return image, nil
	case errors.Is(r.Cause, picture.ErrTooLarge):
		return image, api.Fail(errcode.FileTooLarge, "%s", r).WithHelp("Upload a smaller image.")
	case errors.Is(r.Cause, picture.ErrNoImage) && !declared.Originals && !strings.HasPrefix(original.Type, "image/"):
		return image, api.NoPublicFile() // the collection publishes only images
	}
	return image, api.Fail(errcode.FileType, "%s", image.refusal).WithTitle("no size can be made of this file").
		WithHelp("Upload the whole image as JPEG, PNG, GIF or WebP. The property `files.types` of the collection can refuse other types.")
}

func (f Files) checkStillPublic(ctx context.Context, key sizeKey) error {
	_, declared, err := f.statPublic(ctx, key.address)
	if err == nil && declared.Sizes[key.address.Size] != key.size {
		return api.NoPublicFile()
	}
	return err
}

// resize makes a size. Once it has its turn it finishes even if the visitor leaves, so that the next one need not begin again.
func (f Files) resize(ctx context.Context, key sizeKey, original Info, cache *SizeCache) (image sizedImage, err error) {
	defer func() {
		if errors.As(err, &image.refusal) {
			err = nil
		}
	}()
	reading, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(cache.open, cancel)()
	content, err := f.Open(reading, key.address.Collection, original)
	if err != nil {
		return image, err
	}
	defer content.Close()
	source, err := picture.Open(content)
	if err != nil {
		return image, err
	}
	box := picture.Box{Width: key.size.Width, Height: key.size.Height, Cover: key.size.Fit == publicfiles.Cover}
	release, err := cache.reserve(ctx, f.call, source.Memory(box))
	if err != nil {
		return image, err
	}
	defer release()
	image.data, image.mediaType, err = source.Resize(box)
	image.sha256 = fmt.Sprintf("%x", sha256.Sum256(image.data))
	return image, err
}
