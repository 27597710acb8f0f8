package api

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api/metering"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/publicfiles"
	"github.com/selvedge-db/selvedge/value"
)

const (
	// ExtraFiles is the key in CollectionSpec.Extra of the members of the property files that limit uploads.
	ExtraFiles = "files"
	// ExtraBlobs is the key of an option that is not empty if the values of a key-value collection are files.
	ExtraBlobs = "blobs"
)

var mediaTypePattern = regexp.MustCompile(`^[\w.+-]{1,127}/(\*|[\w!#$&^.+-]{1,127})$`)

// ParseFileLimits checks the property files, and returns its JSON, or "" if it declares nothing.
func ParseFileLimits(v value.Value) (string, error) {
	limits, public, err := parseFiles(v)
	if whole := joinFiles(limits, public); err == nil && !whole.IsNull() {
		return string(value.AppendJSON(nil, whole)), nil
	}
	return "", err
}

// parseFiles splits the property files into the parts that are stored apart.
func parseFiles(v value.Value) (limits string, public publicfiles.Declaration, err error) {
	declared, hasPublic := v.Get("public")
	if public, err = publicfiles.Parse(declared); err != nil {
		return "", public, Fail(BadParameter, "%v", err)
	}
	if hasPublic {
		v = v.Without("public")
	}
	limits, err = parseUploadLimits(v)
	return limits, public, err
}

// joinFiles reverses parseFiles. It returns null if nothing is declared.
func joinFiles(limits string, public publicfiles.Declaration) value.Value {
	if limits == "" && public.IsPrivate() {
		return value.Null()
	}
	whole := value.Lazy([]byte(cmp.Or(limits, "{}")))
	if public.IsPrivate() {
		return whole
	}
	declared, _ := value.Parse([]byte(public.Text()), value.DefaultLimits) // the text is valid JSON
	return whole.With("public", declared)
}

func parseUploadLimits(v value.Value) (string, error) {
	if !v.IsNull() && v.Kind() != value.KindObject {
		return "", Fail(BadParameter, "files is %s, want an object with maxSize, types or public", v.Kind())
	}
	for _, m := range v.Members() {
		switch m.Name {
		case "maxSize":
			if n, whole := m.Value.Int64(); m.Value.Kind() != value.KindNumber || !whole || n < 0 {
				return "", Fail(BadParameter, "files.maxSize: want a whole number of bytes, or 0 for no files")
			}
		case "types":
			types := m.Value.Items()
			if len(types) == 0 || len(types) > 100 || slices.ContainsFunc(types, func(t value.Value) bool { return !mediaTypePattern.MatchString(t.Str()) }) {
				return "", Fail(BadParameter, `files.types: want 1 to 100 media types, as in ["image/*", "application/pdf"]`)
			}
		default:
			return "", Fail(BadParameter, "files: %s is not known: want maxSize, types or public", quote(m.Name))
		}
	}
	if v.Len() == 0 {
		return "", nil
	}
	return string(value.AppendJSON(nil, v)), nil
}

// FilesProperty returns the property files of a collection, or null.
func FilesProperty(coll *fabric.Collection) value.Value {
	return joinFiles(coll.Extra[ExtraFiles], publicfiles.Stored(coll.Extra))
}

// addFileLimits puts the property files into the options of a collection, unless it is nil or unchanged.
func addFileLimits(ctx context.Context, s *Service, c *Call, coll *fabric.CollectionSpec, limits *value.Value, options map[string]string) error {
	if limits == nil {
		return nil
	}
	text, public, err := parseFiles(*limits)
	if err != nil || text == coll.Extra[ExtraFiles] && public.Text() == publicfiles.Stored(coll.Extra).Text() {
		return err
	}
	if coll.Series != nil || coll.Stream != nil {
		return Fail(BadParameter, "files: only documents have files, and %s is a stream or a time series", quote(coll.Name))
	}
	if text != coll.Extra[ExtraFiles] {
		options[ExtraFiles] = text
	}
	return declarePublicFiles(ctx, s, c, coll, public, options)
}

// addFileOptions puts the properties files and blobs into a new collection.
func (r *CollectionRequest) addFileOptions(ctx context.Context, s *Service, c *Call, spec *fabric.CollectionSpec) error {
	if r.Files.IsNull() && !r.Blobs {
		return nil
	}
	if spec.Extra == nil {
		spec.Extra = map[string]string{}
	}
	if err := addFileLimits(ctx, s, c, spec, &r.Files, spec.Extra); err != nil || !r.Blobs {
		return err
	}
	if r.Placement != nil {
		return Fail(BadParameter, "blobs cannot be combined with placement: leave blobs out, and attach files to the entries with PUT /files")
	}
	spec.Extra[ExtraBlobs] = "true"
	return nil
}

// HoldsBlobs reports whether the caller sees a key-value collection of this name whose values are files.
func HoldsBlobs(c *Call, collection string) bool {
	coll, ok := parentOf(c.Fabric).Collection(collection)
	return ok && coll.Extra[ExtraBlobs] != "" && c.exists(collection)
}

// CheckFileLimits refuses a file that the location or its collection does not take. mediaType is in lower case and has no parameters.
func CheckFileLimits(s *Service, c *Call, collection string, size int64, mediaType string) error {
	coll, ok := parentOf(c.Fabric).Collection(collection)
	if !ok || c.open(collection) != nil {
		return Fail(CollectionNotFound, "%s", quote(collection))
	}
	limits := FilesProperty(coll)
	if limits.IsNull() && coll.Extra[ExtraBlobs] == "" && coll.Validator.IsClosed() {
		return Fail(errcode.SchemaViolated, "%s takes no files, because its schema forbids further members: to allow them, declare its property files with maxSize or types", quote(collection))
	}
	maxSize, hasMax := limits.Get("maxSize")
	if limit, _ := maxSize.Int64(); hasMax && limit == 0 {
		return Fail(errcode.FileTooLarge, "%s takes no files (files.maxSize is 0)", quote(collection))
	} else if hasMax && size > limit {
		return Fail(errcode.FileTooLarge, "%s takes at most %d bytes (files.maxSize)", quote(collection), limit)
	}
	if size > s.limits.FileBytes {
		return Fail(errcode.FileTooLarge, "at most %d bytes (limits.file)", s.limits.FileBytes)
	}
	family, _, _ := strings.Cut(mediaType, "/")
	allows := func(t value.Value) bool {
		return strings.EqualFold(t.Str(), mediaType) || strings.EqualFold(t.Str(), family+"/*")
	}
	if types, limited := limits.Get("types"); limited && !slices.ContainsFunc(types.Items(), allows) {
		return Fail(errcode.FileType, "%s takes %s, not %s", quote(collection), types, quote(mediaType))
	}
	return nil
}

// CheckMeasuredRoom is CheckRoom, and first measures a tenant whose storage is not known yet.
func CheckMeasuredRoom(s *Service, c *Call, bytes int64) error {
	c.work.MeasureIfUnknown(s.Sets.storedBytes)
	return CheckRoom(c, bytes)
}

// CheckRoom refuses bytes that would take the tenant beyond its limit of storage.
func CheckRoom(c *Call, bytes int64) error {
	err := limitError(c, c.work.CheckRoom(bytes))
	if err != nil && bytes > 0 {
		AsError(err).Message += fmt.Sprintf(", and the file needs %d more", bytes)
	}
	return err
}

// TakeRoom counts the next bytes of an upload as stored, unless they would take the tenant beyond its limit. ahead is as in
// metering.Demand. A single machine ignores it, because its CheckRoom knows all uploads.
func TakeRoom(ctx context.Context, s *Service, c *Call, bytes, ahead int64) (err error) {
	if bytes > 0 && c.work.HasStorageLimit() && (s.Sets.CallOwner != nil || s.Sets.Several()) {
		r := setRequest{Method: methodTakeRoom, Tenant: c.work.Tenant.Name, Demand: metering.Demand{Bytes: bytes, Ahead: ahead}}
		c.work.Wait(ctx, func() { err = s.Sets.takeRoom(ctx, r) })
		if !hasCode(err, errcode.UpgradeNeeded) { // with an owner of 0.4.0, each machine decides alone
			return err
		}
	}
	return limitError(c, c.work.TakeRoom(bytes))
}
