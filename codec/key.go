package codec

import (
	"encoding/binary"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/crdt/rediskey"
)

// The record of a Redis key's document has version 2, and the head and the text of any other (document.go). Without an extension it is
// rediskey.Uniform. A hidden one has the text {}.
//
//	extension: length (uvarint) | truncated (1) | values | sums | expiries, each list with its count
//	value:     stamp (12) | twice its condition, plus 1 if the text shows it (1) | otherwise its bytes
//	sum:       stamp (12) | how far back its first increment lies | digits
//	expiry:    stamp (12) | Unix milliseconds
//
// The operation that changes it is:
//
//	flags (1) | [more flags (1)] | [type (1) | key | member], if it writes | [value] | [increment] | [expiry]
//
// An exclusive change always has names and a value, and a decided one names. Conditions, the second byte of flags and the type of
// streams need feature.Repairs.
const keyDocumentVersion = 2

const (
	keyClear = 1 << iota
	keyClearExpiry
	keyValue
	keyIncrement
	keyExpiry
	keyMoreFlags
	keyFlags  = 1<<iota - 1
	keyWrites = keyValue | keyIncrement | keyExpiry
)

// The second byte of flags.
const (
	keyConditionBits = 3
	keyRestarts      = 4
	keyExclusive     = 8
	keyDecided       = 16
	keyKnownBits     = keyConditionBits | keyRestarts | keyExclusive | keyDecided
)

// RecordOfKey reports whether a record is that of a Redis key or of a member.
func RecordOfKey(record []byte) bool { return len(record) > 0 && record[0]>>4 == keyDocumentVersion }

func bitIf(on bool, bit byte) byte {
	if on {
		return bit
	}
	return 0
}

func appendKeyChange(dst []byte, c *rediskey.Change) []byte {
	more := byte(c.Condition) | bitIf(c.Restarts, keyRestarts) | bitIf(c.Exclusive, keyExclusive) | bitIf(c.Decided, keyDecided)
	dst = append(dst, bitIf(c.Clear, keyClear)|bitIf(c.ClearExpiry, keyClearExpiry)|bitIf(c.HasValue, keyValue)|
		bitIf(c.Increment != "", keyIncrement)|bitIf(c.ExpiresMs != 0, keyExpiry)|bitIf(more != 0, keyMoreFlags))
	if more != 0 {
		dst = append(dst, more)
	}
	if c.HasNames() {
		dst = AppendBytes(AppendBytes(append(dst, byte(c.Type)), c.Key), c.Member)
	}
	if c.HasValue || c.Exclusive {
		dst = AppendBytes(dst, c.Value)
	}
	if c.Increment != "" {
		dst = AppendBytes(dst, c.Increment)
	}
	if c.ExpiresMs != 0 {
		dst = appendExpiry(dst, c.ExpiresMs)
	}
	return dst
}

// appendExpiry gives the usual expiry, rediskey.Never, one byte.
func appendExpiry(dst []byte, atMs int64) []byte {
	if atMs == rediskey.Never {
		atMs = 0
	}
	return AppendVarint(dst, atMs)
}

func (r *Reader) expiry() int64 {
	if atMs := r.Varint(); atMs != 0 {
		return atMs
	}
	return rediskey.Never
}

func (r *Reader) keyCondition(number byte) rediskey.Condition {
	if number > byte(rediskey.IfLess) {
		r.FailNewer("the condition of a Redis score is not known")
	}
	return rediskey.Condition(number)
}

func (r *Reader) keyChange() *rediskey.Change {
	flags, more := r.Byte(), byte(0)
	if flags&keyMoreFlags != 0 {
		more = r.Byte()
	}
	if flags&^keyFlags != 0 || more&^keyKnownBits != 0 {
		r.FailNewer("a flag of a Redis key's change is not known")
	}
	c := &rediskey.Change{Clear: flags&keyClear != 0, ClearExpiry: flags&keyClearExpiry != 0, HasValue: flags&keyValue != 0,
		Condition: r.keyCondition(more & keyConditionBits), Restarts: more&keyRestarts != 0, Exclusive: more&keyExclusive != 0,
		Decided: more&keyDecided != 0}
	if flags&keyWrites != 0 || c.Exclusive || c.Decided {
		c.Names = rediskey.Names{Type: rediskey.Type(r.Byte()), Key: r.String(), Member: r.String()}
		if c.Type == rediskey.None || c.Type > rediskey.LastType {
			r.FailNewer("the type of a Redis key is not known")
		}
	}
	if c.HasValue || c.Exclusive {
		c.Value = r.String()
	}
	if flags&keyIncrement != 0 {
		if c.Increment = r.String(); c.Increment == "" {
			r.Fail("an increment without digits")
		}
	}
	if flags&keyExpiry != 0 {
		c.ExpiresMs = r.expiry()
	}
	return c
}

func appendKeyDocument(dst []byte, d *crdt.Document, offsets []int) ([]byte, []int) {
	start, exists, quiet := len(dst), d.Exists(), d.Quiet()
	content := d.Key().Content()
	if dst == nil {
		dst = make([]byte, 0, 128+len(content.Key)+len(content.Member)+len(content.Value))
	}
	dst = appendRecordHead(dst, 0, d.Touched())
	dst[start] = keyDocumentVersion<<4 | bitIf(!exists, recordHidden) | bitIf(!quiet, recordExtended)
	if d.Touched() == crdt.Pending {
		offsets = append(offsets, start+touchedAt)
	}
	if !quiet {
		var room [64]byte
		extension, pending := appendKeyExtension(room[:0], d, exists, content.Value)
		dst = AppendUvarint(dst, uint64(len(extension)))
		for _, at := range pending {
			offsets = append(offsets, len(dst)+at)
		}
		dst = append(dst, extension...)
	}
	text := len(dst)
	if exists {
		dst = content.AppendJSON(dst)
	} else {
		dst = append(dst, "{}"...)
	}
	binary.LittleEndian.PutUint32(dst[start+hashAt:], ContentHash(dst[text:]))
	return dst, offsets
}

// UniformKeyRecord returns the record of a document that one transaction has written whole. The stamp is not known yet, so the
// caller must write it at stampOffset.
func UniformKeyRecord(c *rediskey.Content) (record []byte, stampOffset int) {
	const fieldBytes = 64 // the names and the type in the text
	record = appendRecordHead(make([]byte, 0, recordFixed+fieldBytes+len(c.Key)+len(c.Member)+len(c.Value)), 0, crdt.Pending)
	record[0] = keyDocumentVersion << 4
	record = c.AppendJSON(record)
	binary.LittleEndian.PutUint32(record[hashAt:], ContentHash(record[recordFixed:]))
	return record, touchedAt
}

// appendKeyExtension also returns where it has written crdt.Pending.
func appendKeyExtension(dst []byte, d *crdt.Document, exists bool, shown string) (_ []byte, pending []int) {
	stamp := func(s clock.Stamp) {
		if s == crdt.Pending {
			pending = append(pending, len(dst))
		}
		dst = AppendStamp(dst, s)
	}
	s := d.Key()
	dst = AppendUvarint(append(dst, bitIf(d.Root().State == crdt.Absent, 1)), uint64(len(s.Values)))
	for _, v := range s.Values {
		if stamp(v.Stamp); exists && v.Text == shown {
			dst = append(dst, byte(v.Condition)<<1|1)
		} else {
			dst = AppendBytes(append(dst, byte(v.Condition)<<1), v.Text)
		}
	}
	dst = AppendUvarint(dst, uint64(len(s.Sums)))
	for _, sum := range s.Sums {
		stamp(sum.Stamp)
		dst = AppendBytes(AppendUvarint(dst, uint64(sum.Stamp.Time-sum.From)), sum.Amount)
	}
	dst = AppendUvarint(dst, uint64(len(s.Expiries)))
	for _, e := range s.Expiries {
		stamp(e.Stamp)
		dst = appendExpiry(dst, e.AtMs)
	}
	return dst, pending
}

// KeyContent returns what the record of a Redis key shows. A hidden or absent record shows nothing.
func KeyContent(record []byte) (rediskey.Content, error) {
	if record == nil || RecordHidden(record) {
		return rediskey.Content{}, nil
	}
	return parseKeyText(record)
}

func parseKeyText(record []byte) (rediskey.Content, error) {
	content, err := rediskey.ParseContent(RecordText(record))
	if err != nil {
		return content, &FormatError{What: "Redis key", Offset: RecordMetaLen(record), Reason: err.Error(), Kind: ErrMalformed}
	}
	return content, nil
}

func decodeKeyDocument(record []byte) (*crdt.Document, error) {
	content, err := parseKeyText(record)
	if err != nil {
		return nil, err
	}
	touched, _ := RecordRev(record)
	if record[0]&recordExtended == 0 {
		return crdt.RestoreKey(rediskey.Uniform(content, touched), touched, false), nil
	}
	r := NewReader("Redis key", record[recordFixed:recordTextAt(record)])
	r.Uvarint() // the length of the extension
	s, truncated := &rediskey.State{Names: content.Names}, r.Byte() != 0
	for range r.Count(StampSize) {
		v := rediskey.Value{Stamp: r.Stamp(), Text: content.Value}
		form := r.Byte()
		if v.Condition = r.keyCondition(form >> 1); form&1 == 0 {
			v.Text = r.String()
		}
		s.Values = append(s.Values, v)
	}
	for range r.Count(StampSize) {
		stamp := r.Stamp()
		// The sum that was prepared under crdt.Pending joins that of its origin here.
		s.AddSum(rediskey.Sum{Stamp: stamp, From: stamp.Time - clock.Time(r.Uvarint()), Amount: r.String()})
	}
	for range r.Count(StampSize) {
		s.Expiries = append(s.Expiries, rediskey.Expiry{Stamp: r.Stamp(), AtMs: r.expiry()})
	}
	return crdt.RestoreKey(s, touched, truncated), r.Done()
}
