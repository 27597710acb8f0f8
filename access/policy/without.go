package policy

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// Without returns a copy of the rights with no access to the given collections, which then do not exist for the caller.
func (r *Rights) Without(collections []string) *Rights {
	if len(collections) == 0 {
		return r
	}
	out := Rights{fabric: allRights, defaultUser: unrestricted, defaultSystem: unrestricted, defaultWorker: allRights, attributes: value.Object(), parameters: value.Object()}
	if r != nil {
		out = *r
	}
	out.streams = out.mapStreams(func(_ int, s *Rights) *Rights { return s.Without(collections) })
	kept := out.collections
	out.collections = make(map[string]*Collection, len(kept)+len(collections))
	maps.Copy(out.collections, kept)
	for _, name := range collections {
		out.collections[name] = &Collection{}
	}
	// Change the cache keys, so that these rights share no query plan (shape) or result (fingerprint) with the original ones.
	sum := sha256.Sum256([]byte(strings.Join(collections, "\x00")))
	suffix := "-" + hex.EncodeToString(sum[:])
	out.shape, out.fingerprint = out.shape+suffix, out.fingerprint+suffix
	return &out
}
