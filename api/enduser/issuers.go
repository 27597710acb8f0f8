package enduser

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/access/issuer"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/changeset"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/catalog"
	"github.com/selvedge-db/selvedge/value"
)

// An application's users sign in with tokens from an external identity provider, the issuer. The system collection reserved.EndUsers
// replicates each issuer's settings as the document "issuer:NAME", and its fetched public keys (JWKS) as "keys:NAME".

const (
	formatVersion = 1
	issuerPrefix  = "issuer:"
	keysPrefix    = "keys:"
)

// trustedIssuer is an identity provider whose tokens a fabric accepts, with its cached signing keys.
type trustedIssuer struct {
	issuer.Definition
	name     string
	revision string // a hash of the definition
	conflict error  // set if it conflicts with an issuer that another location stored concurrently, or fails CheckDevIssuer
	ring     *keyRing
}

func hashOf(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}

// jsonText encodes a struct of strings, numbers and their maps and slices, which cannot fail.
func jsonText(v any) string {
	text, _ := json.Marshal(v)
	return string(text)
}

func versionedDocument(name string, v value.Value) value.Value {
	return value.Object(value.Member{Name: "version", Value: value.Int(formatVersion)}, value.Member{Name: name, Value: v})
}

// versionedField reads a field of a stored document, after checking the document's format version.
func versionedField(doc fabric.Document, name string) (value.Value, error) {
	content, err := doc.Value()
	if err != nil {
		return content, err
	}
	version, _ := content.Get("version")
	if n, _ := version.Int64(); n != formatVersion {
		return content, errcode.Fail(errcode.UpgradeNeeded, "a record of end users has version %s: upgrade this location", version)
	}
	v, _ := content.Get(name)
	return v, nil
}

// readAll decodes one JSON-encoded member of each document whose key has the prefix. The result is by the name of the issuer.
func readAll[T any](f *fabric.Fabric, prefix, member string) (map[string]T, error) {
	all := map[string]T{}
	if _, exists := f.Collection(reserved.EndUsers); !exists {
		return all, nil
	}
	view := f.View()
	defer func() { _ = view.Close() }()
	entries, err := readEntries(view)
	if err != nil {
		return nil, err
	}
	var decodeErr error
	err = view.Each(reserved.EndUsers, prefix, false, func(doc fabric.Document) bool {
		rest, ok := strings.CutPrefix(doc.Key, prefix)
		if !ok {
			return false
		}
		name, n := catalog.SplitKey(rest)
		if isRemoved(doc) || entries[name].HasEnded(n) {
			return true
		}
		var item T
		var text value.Value
		if text, decodeErr = versionedField(doc, member); decodeErr == nil {
			decodeErr = json.Unmarshal([]byte(text.Str()), &item)
		}
		all[strings.Clone(name)] = item
		return decodeErr == nil
	})
	if err != nil {
		return nil, err
	}
	return all, decodeErr
}

// Issuers returns the issuers of a fabric by name.
func Issuers(f *fabric.Fabric) (map[string]issuer.Definition, error) {
	stored, err := readAll[storedIssuer](f, issuerPrefix, "definition")
	all := make(map[string]issuer.Definition, len(stored))
	for name, s := range stored {
		all[name] = s.definition()
	}
	return all, err
}

// loadIssuers reads the issuers. An issuer that old also has keeps its cached signing keys, unless their source has changed.
func (r *Registry) loadIssuers(f *fabric.Fabric, old *issuerSnapshot) (list []*trustedIssuer, err error) {
	all, err := Issuers(f)
	if err != nil {
		return nil, err
	}
	stored, err := readAll[storedKeys](f, keysPrefix, "cache")
	if err != nil {
		return nil, err
	}
	scan, err := scanIssuers(f)
	if err != nil {
		return nil, err
	}
	if len(scan.leftovers) > 0 && !scan.removing { // a second removal could take the issuer's successor along
		r.startCleanup(f)
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		t := &trustedIssuer{Definition: all[name], name: name, revision: revisionOf(encodeIssuer(all[name]))}
		t.conflict = cmp.Or(scan.conflicts[name], issuer.CheckConflict(all, name), r.CheckDevIssuer(t.Definition))
		if before := old.find(name); before != nil && before.Issuer == t.Issuer && before.JWKSURI == t.JWKSURI {
			t.ring = before.ring
		} else {
			t.ring = &keyRing{registry: r, name: name, definition: t.Definition}
		}
		t.ring.adopt(stored[name])
		list = append(list, t)
	}
	return list, nil
}

// SetIssuer stores an issuer that has passed Check, and fetches its keys so that they reach all locations. A failure to get them is only a
// warning, because the first token tries again. In a changeset, the caller checks for conflicts with other issuers, which may be changing
// too, and calls FetchKeys after the commit.
func (r *Registry) SetIssuer(ctx context.Context, f *fabric.Fabric, name string, d issuer.Definition) (warning string, err error) {
	all, err := Issuers(f)
	if err != nil {
		return "", err
	}
	if changeset.IsOpen(ctx) {
		clear(all)
	}
	all[name] = d
	if err := cmp.Or(issuer.CheckAll(all), r.CheckDevIssuer(d)); err != nil {
		return "", errcode.Fail(errcode.BadParameter, "%v", err)
	}
	if err := reserved.Ensure(ctx, f, reserved.EndUsers); err != nil {
		return "", err
	}
	if err := removeLeftovers(ctx, f); err != nil {
		return "", err
	}
	doc := versionedDocument("definition", value.String(encodeIssuer(d))).With(revisionPrefix+revisionOf(encodeIssuer(d)), value.Bool(true))
	if err := storeIssuer(ctx, f, name, doc, r.cfg.Clock.WallMs()); err != nil || changeset.IsOpen(ctx) {
		return "", err
	}
	return r.FetchKeys(ctx, f, name)
}

// FetchKeys stores the signing keys of an issuer. The warning says why it has none.
func (r *Registry) FetchKeys(ctx context.Context, f *fabric.Fabric, name string) (warning string, err error) {
	current, err := r.currentIssuers(f)
	t := current.find(name)
	if t == nil {
		return "", err
	}
	if err := t.ring.refresh(ctx, f, 0, missingKeyTimeout); err != nil {
		return fmt.Sprintf("the keys could not be fetched: %v", err), nil
	}
	if t.ring.keys.Load().Len() == 0 {
		return "the provider publishes no usable key: configure it to sign with RSA of at least 2048 bits, ECDSA or Ed25519", nil
	}
	return "", nil
}

// DropIssuer removes an issuer with its keys.
func DropIssuer(ctx context.Context, f *fabric.Fabric, name string) error {
	if err := removeLeftovers(ctx, f); err != nil {
		return err
	}
	if found, err := withdrawIssuer(ctx, f, name); err != nil {
		return err
	} else if !found {
		return errcode.Fail(errcode.IssuerNotFound, "%.80q", name)
	}
	return changeset.Then(ctx, func(ctx context.Context) error { return removeLeftovers(context.WithoutCancel(ctx), f) })
}
