package redis

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
)

// memory is a plain Keyspace that counts what commands do to it.
type memory struct {
	keys                    map[string]*memoryKey
	random                  *rand.Rand
	reads, puts, increments int
	positions               int
}

type memoryKey struct {
	t       rediskey.Type
	atMs    int64
	entries []entry
}

func newMemory() *memory {
	return &memory{keys: map[string]*memoryKey{}, random: rand.New(rand.NewPCG(1, 2))}
}

// do runs a command whose words are separated by spaces.
func (m *memory) do(line string) Reply {
	args := strings.Split(line, " ")
	c, failure := Check(args)
	if c == nil {
		return failure
	}
	return c.Run(m, args)
}

func (m *memory) at(key string) *memoryKey {
	if k := m.keys[key]; k != nil {
		return k
	}
	return &memoryKey{}
}

func (k *memoryKey) index(member string) int {
	return slices.IndexFunc(k.entries, func(e entry) bool { return e.name == member })
}

func (k *memoryKey) rankOfName(name string) int {
	rank, _ := slices.BinarySearchFunc(k.entries, name, func(e entry, name string) int { return strings.Compare(e.name, name) })
	return rank
}

func (m *memory) Err() error                       { return nil }
func (m *memory) NowMs() int64                     { return 1_000_000 }
func (m *memory) Random() uint64                   { return m.random.Uint64() }
func (m *memory) MaxValueBytes() int               { return 1 << 16 }
func (m *memory) Type(key string) rediskey.Type    { return m.at(key).t }
func (m *memory) ExpiresAt(key string) int64       { return m.at(key).atMs }
func (m *memory) SetExpiry(key string, atMs int64) { m.keys[key].atMs = atMs }
func (m *memory) Size(key string) int64            { return int64(len(m.at(key).entries)) }
func (m *memory) KeyCount() int64                  { return int64(len(m.keys)) }
func (m *memory) Flush()                           { clear(m.keys) }

func (m *memory) Delete(key string) bool {
	defer delete(m.keys, key)
	return m.keys[key] != nil
}

func (m *memory) Get(key string, _ rediskey.Type, member string) (string, bool) {
	m.reads++
	if i := m.at(key).index(member); i >= 0 {
		return m.keys[key].entries[i].value, true
	}
	return "", false
}

func (m *memory) writable(key string, t rediskey.Type) *memoryKey {
	if m.keys[key] == nil {
		m.keys[key] = &memoryKey{t: t}
	}
	if m.keys[key].t != t {
		panic("a command wrote a key of another type")
	}
	return m.keys[key]
}

func (m *memory) Put(key string, t rediskey.Type, member, value string) {
	m.puts++
	k := m.writable(key, t)
	if i := k.index(member); i >= 0 {
		k.entries[i].value = value
	} else if t == rediskey.Stream {
		k.entries = slices.Insert(k.entries, k.rankOfName(member), entry{member, value})
	} else {
		k.entries = append(k.entries, entry{member, value})
	}
	if t == rediskey.SortedSet {
		slices.SortFunc(k.entries, func(a, b entry) int { return a.compare(b.score(), b.name) })
	}
}

func (e entry) compare(score float64, name string) int {
	return cmp.Or(cmp.Compare(e.score(), score), strings.Compare(e.name, name))
}

func (m *memory) PutScore(key, member, score string, _ rediskey.Condition) {
	m.Put(key, rediskey.SortedSet, member, score)
}

func (m *memory) Increment(key string, t rediskey.Type, member, result string) {
	m.Put(key, t, member, result)
	m.puts, m.increments = m.puts-1, m.increments+1
}

func (m *memory) Claim(string, rediskey.Type, string, string) {}

func (m *memory) Remove(key string, _ rediskey.Type, member string) bool {
	k := m.at(key)
	i := k.index(member)
	if i >= 0 {
		if k.entries = slices.Delete(k.entries, i, i+1); len(k.entries) == 0 {
			delete(m.keys, key)
		}
	}
	return i >= 0
}

func (m *memory) Insert(key string, index int64, value string) {
	m.positions++
	k := m.writable(key, rediskey.List)
	k.entries = slices.Insert(k.entries, int(index), entry{strconv.Itoa(m.positions), value})
}

func (m *memory) Range(key string, from int64, reverse bool, visit func(member, value string) bool) {
	entries, step := m.at(key).entries, int64(1)
	if reverse {
		step = -1
	}
	for i := from; i >= 0 && i < int64(len(entries)); i += step {
		if m.reads++; !visit(entries[i].name, entries[i].value) {
			return
		}
	}
}

func (m *memory) Rank(key string, score float64, member string) int64 {
	m.reads++
	if k := m.at(key); k.t == rediskey.Stream {
		return int64(k.rankOfName(member))
	}
	rank, _ := slices.BinarySearchFunc(m.at(key).entries, member, func(e entry, name string) int { return e.compare(score, name) })
	return int64(rank)
}

func (m *memory) ScanMembers(key string, _ uint64, _ int, visit func(member, value string)) uint64 {
	for _, e := range m.at(key).entries {
		visit(e.name, e.value)
	}
	return 0
}

func (m *memory) ScanKeys(_ uint64, _ int, visit func(key string, t rediskey.Type)) uint64 {
	for _, key := range slices.Sorted(maps.Keys(m.keys)) {
		visit(key, m.keys[key].t)
	}
	return 0
}

// contents returns a text that differs whenever the data do.
func (m *memory) contents() string {
	var text strings.Builder
	for _, key := range slices.Sorted(maps.Keys(m.keys)) {
		k := m.keys[key]
		text.WriteString(key + " " + k.t.String() + " " + strconv.FormatInt(k.atMs, 10))
		for _, e := range k.entries {
			text.WriteString(" " + e.name + "=" + e.value)
		}
	}
	return text.String()
}
