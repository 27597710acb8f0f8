package encrypted

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/selvedge-db/selvedge/internal/env/disk"
)

// RingFile is the name of the file in a folder that keeps its data keys.
const RingFile = "SELVEDGE-KEYS"

// ringVersion is the version of that file.
const ringVersion = 1

// maxRingFileBytes bounds the file: some 150 bytes for each data key.
const maxRingFileBytes = 64 << 20

// Ring holds the data keys of a folder, for envelope encryption in three levels. Each file has its own key, stored in its header and sealed
// (encrypted and authenticated) by a data key. The data keys are stored in RingFile, sealed by the location's key: the master key that the
// operator supplies.
//
// A group of files, such as the SSTables of one fabric, has its own data keys, so destroying them makes just those files unreadable.
type Ring struct {
	disk         disk.FS
	dir          string
	locationKeys *Keys
	// sealing is read-locked from the choice of a file's data key until its header is written.
	sealing sync.RWMutex
	mu      struct {
		sync.Mutex
		next             uint32
		keys             map[uint32]dataKey
		copiesInProgress int             // see Hold
		forgotten        map[uint32]bool // data keys that wait to be dropped
	}
}

// dataKey seals the keys of files.
type dataKey struct {
	secret []byte
	group  string // the group of files that use it; empty for none
	old    bool   // not used for new files
}

// The file is JSON, so that an operator can see which key of the location it needs.
type (
	ringRecord struct {
		Version int          `json:"version"`
		Next    uint32       `json:"next"` // number of the next data key; none is used twice
		Keys    []dataRecord `json:"keys"`
	}
	dataRecord struct {
		Number uint32 `json:"number"`
		Under  string `json:"under"` // name of the location's key
		Sealed []byte `json:"sealed"`
		Group  string `json:"group,omitempty"`
		Old    bool   `json:"old,omitempty"`
	}
)

func (d dataRecord) additionalData() []byte {
	return fmt.Appendf(nil, "selvedge data key %d %t %s", d.Number, d.Old, d.Group)
}

// NewRing makes a ring for a folder that has no encrypted files. Nothing is written before Save.
func NewRing(f disk.FS, dir string, location *Keys) *Ring {
	r := &Ring{disk: f, dir: dir, locationKeys: location}
	r.mu.next, r.mu.keys, r.mu.forgotten = 1, map[uint32]dataKey{}, map[uint32]bool{}
	return r
}

// LoadRing reads the ring of a folder. upToDate is true if the ring matches its file, so that Save is not needed. If the
// location's current key has changed, all data keys become old: they still decrypt, but new files get new ones.
func LoadRing(f disk.FS, dir string, location *Keys) (r *Ring, upToDate bool, err error) {
	record, err := readRing(f, dir)
	if err != nil {
		return nil, false, err
	}
	r, upToDate = NewRing(f, dir, location), true
	r.mu.next = record.Next
	for _, stored := range record.Keys {
		key, known := location.find(stored.Under)
		if !known {
			return nil, false, fmt.Errorf("%w: it is encrypted with key %s, but the given keys are %s", ErrKey, stored.Under, strings.Join(location.Names(), ", "))
		}
		secret, err := key.open(stored.Sealed, stored.additionalData())
		if err != nil || len(secret) != keyBytes {
			return nil, false, fmt.Errorf("%s: data key %d is damaged: %w", f.PathJoin(dir, RingFile), stored.Number, err)
		}
		if !location.plain && stored.Under != location.list[0].name {
			stored.Old, upToDate = true, false
		}
		r.mu.keys[stored.Number] = dataKey{secret, stored.Group, stored.Old}
	}
	if !upToDate {
		for number, key := range r.mu.keys {
			key.old = true
			r.mu.keys[number] = key
		}
	}
	return r, upToDate, nil
}

func readRing(f disk.FS, dir string) (ringRecord, error) {
	var record ringRecord
	name := f.PathJoin(dir, RingFile)
	text, err := disk.ReadFile(f, name, maxRingFileBytes)
	if err != nil {
		return record, err
	}
	if err := json.Unmarshal(text, &record); err != nil {
		return record, fmt.Errorf("%s is damaged: %w", name, err)
	}
	if record.Version != ringVersion {
		return record, fmt.Errorf("%s has version %d, this program reads %d", name, record.Version, ringVersion)
	}
	return record, nil
}

// Save writes the ring to its folder.
func (r *Ring) Save() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.write(r.dir)
}

// SaveTo writes the ring to a copy of its folder.
func (r *Ring) SaveTo(dir string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.write(dir)
}

// write must be called with r.mu held, so that an older state never replaces a newer one.
func (r *Ring) write(dir string) error {
	record := ringRecord{Version: ringVersion, Next: r.mu.next}
	locationKey := r.locationKeys.list[0]
	for _, number := range slices.Sorted(maps.Keys(r.mu.keys)) {
		key := r.mu.keys[number]
		stored := dataRecord{Number: number, Under: locationKey.name, Group: key.group, Old: key.old}
		stored.Sealed = locationKey.seal(key.secret, stored.additionalData())
		record.Keys = append(record.Keys, stored)
	}
	text, err := json.MarshalIndent(record, "", " ")
	if err != nil {
		return err
	}
	return disk.WriteAtomic(r.disk, r.disk.PathJoin(dir, RingFile), append(text, '\n'))
}

// currentKey returns the data key for new files of a group. A new key is saved before it is used.
func (r *Ring) currentKey(group string) (number uint32, secret []byte, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for number, key := range r.mu.keys {
		if key.group == group && !key.old {
			return number, key.secret, nil
		}
	}
	number = r.mu.next
	r.mu.next++
	r.mu.keys[number] = dataKey{secret: random(keyBytes), group: group}
	if err := r.write(r.dir); err != nil {
		delete(r.mu.keys, number)
		return 0, nil, fmt.Errorf("saving a new data key: %w", err)
	}
	return number, r.mu.keys[number].secret, nil
}

func (r *Ring) secret(number uint32) (secret []byte, known bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	key, known := r.mu.keys[number]
	return key.secret, known
}

// isCurrent reports whether a file with the given data key (0 for plain text) needs no rewrite.
func (r *Ring) isCurrent(number uint32) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.locationKeys.plain || number == 0 { // plain: the operator has asked to convert the files to plain text
		return r.locationKeys.plain == (number == 0)
	}
	key, known := r.mu.keys[number]
	return !known || !key.old // a file whose data key is gone cannot be rewritten
}

// Forget destroys the data keys of a group whose files are no longer needed. If the folder is being copied, this is deferred
// until the copy ends. Later files of the group get a new data key.
func (r *Ring) Forget(group string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for number, key := range r.mu.keys {
		if key.group == group {
			r.mu.forgotten[number] = true
			key.old = true
			r.mu.keys[number] = key
		}
	}
	return r.dropForgotten()
}

// Groups lists the groups that have a data key.
func (r *Ring) Groups() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := map[string]bool{}
	for _, key := range r.mu.keys {
		all[key.group] = true
	}
	delete(all, "")
	return slices.Sorted(maps.Keys(all))
}

// dropForgotten drops the data keys that Forget has marked, unless the folder is being copied.
func (r *Ring) dropForgotten() error {
	if r.mu.copiesInProgress > 0 {
		return nil
	}
	before := maps.Clone(r.mu.keys)
	maps.DeleteFunc(r.mu.keys, func(number uint32, _ dataKey) bool { return r.mu.forgotten[number] })
	if len(before) == len(r.mu.keys) {
		return nil
	}
	if err := r.write(r.dir); err != nil {
		r.mu.keys = before
		return err
	}
	clear(r.mu.forgotten)
	return nil
}

// Hold keeps all data keys until release, for as long as the folder is copied.
func (r *Ring) Hold() (release func() error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.copiesInProgress++
	return func() error {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.mu.copiesInProgress--
		return r.dropForgotten()
	}
}

// markUnusedAsOld marks as old the group keys that no file needs, and reports whether the ring has any old key. A group that still
// exists gets a new key with its next file.
func (r *Ring) markUnusedAsOld(needed map[uint32]bool) (anyOld bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for number, key := range r.mu.keys {
		key.old = key.old || key.group != "" && !needed[number]
		r.mu.keys[number], anyOld = key, anyOld || key.old
	}
	return anyOld
}

// waitForHeaders waits until every file that has chosen a data key has written its header.
func (r *Ring) waitForHeaders() {
	r.sealing.Lock()
	defer r.sealing.Unlock()
}

// dropOldKeys forgets the old data keys that no file needs, unless the folder is being copied.
func (r *Ring) dropOldKeys(needed map[uint32]bool) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.copiesInProgress > 0 {
		return nil
	}
	before := maps.Clone(r.mu.keys)
	maps.DeleteFunc(r.mu.keys, func(number uint32, key dataKey) bool { return key.old && !needed[number] })
	if len(before) == len(r.mu.keys) {
		return nil
	}
	if err := r.write(r.dir); err != nil {
		r.mu.keys = before
		return err
	}
	return nil
}

// header precedes the content of an encrypted file:
//
//	magic 16 | number of the data key u32 | salt 28 | encrypted key of the file 32 | GCM tag 16
type header [headerBytes]byte

const (
	magic           = "selvedge-crypt-1" // no plain file of the store has this prefix; see isHeader
	keyNumberOffset = 16
	saltOffset      = keyNumberOffset + 4
	sealedKeyOffset = saltOffset + 28
	headerBytes     = sealedKeyOffset + keyBytes + 16
)

// isHeader reports whether b begins an encrypted file. Plain files cannot match: the seventh byte of a store's log is a chunk
// type below 32, and the first four bytes of a table are 0 or a much smaller length.
func isHeader(b []byte) bool { return len(b) >= headerBytes && string(b[:keyNumberOffset]) == magic }

func (h *header) number() uint32 { return binary.BigEndian.Uint32(h[keyNumberOffset:]) }

// sealFileKey builds a file header that holds the file's key, sealed with its group's data key. The caller holds r.sealing.
func (r *Ring) sealFileKey(key []byte, group string) (h header, err error) {
	number, secret, err := r.currentKey(group)
	if err != nil {
		return h, err
	}
	copy(h[:], magic)
	binary.BigEndian.PutUint32(h[keyNumberOffset:], number)
	copy(h[saltOffset:], random(sealedKeyOffset-saltOffset))
	fileKeyAEAD(secret, h[saltOffset:sealedKeyOffset]).Seal(h[:sealedKeyOffset], make([]byte, 12), key, h[:saltOffset])
	return h, nil
}

// openFileKey decrypts the key of a file from its header.
func (r *Ring) openFileKey(h *header) ([]byte, error) {
	secret, known := r.secret(h.number())
	if !known {
		return nil, fmt.Errorf("%w: it is encrypted with data key %d, which %s does not have", ErrKey, h.number(), RingFile)
	}
	key, err := fileKeyAEAD(secret, h[saltOffset:sealedKeyOffset]).Open(nil, make([]byte, 12), h[sealedKeyOffset:], h[:saltOffset])
	if err != nil {
		return nil, fmt.Errorf("its header is damaged: %w", err)
	}
	return key, nil
}
