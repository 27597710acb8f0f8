package layout

import "bytes"

// DocumentKeys is the set of the keys of document records and of the indexes of Redis keys, in all fabrics.
type DocumentKeys struct{}

// Contains reports whether a key is in the set.
func (DocumentKeys) Contains(key []byte) bool {
	return len(key) > PrefixLen && key[0] == 'f' && (key[PrefixLen] == Documents || key[PrefixLen] == RedisKeys)
}

// Overlaps is false only if [lower, upper) has no key of the set. It is exact for ranges within one fabric.
func (DocumentKeys) Overlaps(lower, upper []byte) bool {
	fabric, ok := FabricOf(lower)
	if !ok || !bytes.HasPrefix(upper, lower[:PrefixLen]) {
		return string(lower) < "g" && string(upper) > "f" // the keys of all fabrics begin with 'f'
	}
	overlaps := func(letter byte) bool {
		space := NewKeys(fabric).Space(nil, letter)
		return bytes.Compare(lower, End(space)) < 0 && bytes.Compare(upper, space) > 0
	}
	return overlaps(Documents) || overlaps(RedisKeys)
}
