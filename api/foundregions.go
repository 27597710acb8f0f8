package api

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"sync"

	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/api/machineroute"
)

// foundRegions remembers where requests with an idempotency key have found their rows. A repeat must go there for its recorded reply,
// although the first request may have changed the rows that led there.
type foundRegions struct {
	mu           sync.Mutex
	newer, older map[foundID]string
}

const foundRegionsKept = 1 << 17

// foundID is a hash of the request, whose first eight bytes are the foundPrefix of its fabric.
type foundID [sha256.Size]byte

func foundPrefix(tenant, parent string) uint64 { return xxhash.Sum64String(tenant + "\x00" + parent) }

func foundKey(c *Call, idempotency string) foundID {
	parent := parentName(c.FabricName)
	key := sha256.Sum256([]byte(c.Tenant + "\x00" + parent + "\x00" + c.Identity.Bearer() + "\x00" + idempotency))
	binary.BigEndian.PutUint64(key[:], foundPrefix(c.Tenant, parent))
	return key
}

func (f *foundRegions) get(c *Call, idempotency string) string {
	if idempotency == "" {
		return ""
	}
	key := foundKey(c, idempotency)
	f.mu.Lock()
	defer f.mu.Unlock()
	return cmp.Or(f.newer[key], f.older[key])
}

func (f *foundRegions) put(c *Call, idempotency, name string) {
	if idempotency != "" {
		f.add(foundKey(c, idempotency), name)
	}
}

func (f *foundRegions) add(key foundID, name string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.newer == nil || len(f.newer) == foundRegionsKept {
		f.newer, f.older = map[foundID]string{}, f.newer
	}
	f.newer[key] = name
}

// foundGeneration has the concatenated foundIDs of each region. It is compact, because requests wait while a Carryover travels.
type foundGeneration map[string][]byte

// export returns the entries of a fabric, the older generation first.
func (f *foundRegions) export(parent machineroute.Fabric) (out []foundGeneration) {
	prefix := foundPrefix(parent.Tenant, parent.Name)
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, entries := range []map[foundID]string{f.older, f.newer} {
		generation := foundGeneration{}
		for key, name := range entries {
			if binary.BigEndian.Uint64(key[:]) == prefix {
				generation[name] = append(generation[name], key[:]...)
			}
		}
		out = append(out, generation)
	}
	return out
}

func (f *foundRegions) restore(generations []foundGeneration) {
	for _, generation := range generations {
		for name, keys := range generation {
			for ; len(keys) >= len(foundID{}); keys = keys[len(foundID{}):] {
				f.add(foundID(keys), name)
			}
		}
	}
}
