package lua

import (
	"container/list"
	"strings"
	"sync"
)

// Limits of the cache. Beyond them the least recently used script or owner goes, and its client gets NOSCRIPT.
const (
	maxOwnerBytes    = 4 << 20
	maxOwners        = 1024
	scriptEntryBytes = 1 << 10 // charged for each script besides its text, which bounds their number
)

// script is a script that compiles.
type script struct {
	sha        string
	body       string
	hasShebang bool
	noWrites   bool
}

// cutShebang reads and removes a first line such as "#!lua flags=no-writes". It returns Redis's words for a faulty one.
func (s *script) cutShebang() (problem string) {
	if s.hasShebang = strings.HasPrefix(s.body, "#!"); !s.hasShebang {
		return ""
	}
	end := strings.IndexByte(s.body, '\n')
	if end < 0 {
		return "Invalid script shebang"
	}
	words := strings.Fields(s.body[:end])
	if words[0] != "#!lua" {
		return "Unexpected engine in script shebang: " + words[0]
	}
	for _, word := range words[1:] {
		flags, found := strings.CutPrefix(word, "flags=")
		if !found {
			return "Unknown lua shebang option: " + word
		}
		for flag := range strings.SplitSeq(flags, ",") {
			switch flag {
			case "no-writes":
				s.noWrites = true
			case "", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys": // they always hold here
			default:
				return "Unexpected flag in script shebang: " + flag
			}
		}
	}
	s.body = s.body[end:] // the line break stays, and so do the line numbers
	return ""
}

// lru is a map that drops its least recently used entries. The zero value is empty.
type lru[V any] struct {
	entries map[string]*list.Element
	order   list.List // of lruEntry[V], the most recently used first
	cost    int
}

type lruEntry[V any] struct {
	key   string
	value V
	cost  int
}

func (c *lru[V]) get(key string) (value V) {
	if e := c.entries[key]; e != nil {
		c.order.MoveToFront(e)
		value = e.Value.(lruEntry[V]).value
	}
	return value
}

// add adds an entry, and drops others until the sum of the costs is at most limit.
func (c *lru[V]) add(key string, value V, cost, limit int) {
	if c.entries == nil {
		c.entries = map[string]*list.Element{}
	}
	c.remove(key)
	c.entries[key] = c.order.PushFront(lruEntry[V]{key, value, cost})
	for c.cost += cost; c.cost > limit; {
		c.remove(c.order.Back().Value.(lruEntry[V]).key)
	}
}

func (c *lru[V]) remove(key string) {
	if e := c.entries[key]; e != nil {
		c.cost -= c.order.Remove(e).(lruEntry[V]).cost
		delete(c.entries, key)
	}
}

// cache holds scripts by owner and SHA-1.
type cache struct {
	mu     sync.Mutex
	owners lru[*lru[*script]]
}

func (c *cache) get(owner, sha string) *script {
	c.mu.Lock()
	defer c.mu.Unlock()
	if scripts := c.owners.get(owner); scripts != nil {
		return scripts.get(sha)
	}
	return nil
}

func (c *cache) add(owner string, s *script) {
	c.mu.Lock()
	defer c.mu.Unlock()
	scripts := c.owners.get(owner)
	if scripts == nil {
		scripts = &lru[*script]{}
		c.owners.add(owner, scripts, 1, maxOwners)
	}
	scripts.add(s.sha, s, len(s.body)+scriptEntryBytes, maxOwnerBytes)
}

func (c *cache) flush(owner string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.owners.remove(owner)
}
